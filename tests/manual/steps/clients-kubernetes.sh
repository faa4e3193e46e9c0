# shellcheck shell=bash
# Hidden steps of docs/clients/kubernetes.md.

# Creates an Administrator and a Manager as the access guide does, and disables `admin`, which has both roles.
separate-roles() {
    local name
    for name in carol dave; do
        conclave principal create $name
        conclave token create $name --token-out $name.token
    done
    conclave role bind Administrator --principal carol
    conclave role bind Manager --principal dave --scope instance:default
    conclave --token-file carol.token principal disable admin
}

# Stores a Secret in plain form, and then restarts the API server with the provider.
use-plugin() {
    kubectl create --dry-run=server --validate=strict -f deploy/kubernetes/kms-plugin.yaml
    kubectl create secret generic earlier --from-literal=password=hunter2
    stored-secret | grep -a hunter2
    start-api-server deploy/kubernetes/encryption.yaml
}

check-encrypted() {
    stored-secret | grep -ac '^k8s:enc:kms:v2:conclave:'
    [ "$(kubectl get secret earlier -o 'jsonpath={.data.password}' | base64 -d)" = hunter2 ]
}

stored-secret() {
    curl -s --noproxy '*' http://127.0.0.1:2379/v3/kv/range -d "{\"key\": \"$(printf /registry/secrets/default/earlier | base64)\"}" |
        jq -r '.kvs[0].value' | base64 -d
}
