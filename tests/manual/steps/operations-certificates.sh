# shellcheck shell=bash
# Hidden steps of docs/operations/certificates.md.

# install-certificates FOLDER: installs the folder's node certificates on all hosts and reloads the nodes.
install-certificates() {
    local node
    for node in 1 2 3; do
        on "kms-$node" install -m 0644 /dev/stdin /etc/conclave/node.pem <"$1/node-$node.pem"
        on "kms-$node" install -o conclave -g conclave -m 0400 /dev/stdin /etc/conclave/node.key <"$1/node-$node.key"
    done
    wait-for conclave --token-file olga.token operator reload
}

# Checks that each node serves the certificate in pki/ and is still unsealed, and that pki/ has no key of a node or the CA.
check-served-certificates() {
    local node
    for node in 1 2 3; do
        openssl s_client -connect "kms-$node.example.org:7400" </dev/null 2>/dev/null | openssl x509 | cmp - "pki/node-$node.pem"
    done
    wait-prints '^survives 1 .*unsealed' conclave status
    test "$(grep -rl 'PRIVATE KEY' pki)" = pki/prometheus.key
}

# Checks that `setup install` reports a failed reload and a setting that needs a restart, and that both can be undone.
check-reload-results() {
    cp cluster.toml original.toml
    # The host does not have this address, so the node cannot listen on it.
    _install-with $'[settings.kmip]\nlisten = "203.0.113.77:5696"' | grep 'error.*previous settings.*kmip.listen'
    _install-with $'[settings.raft]\nelection_ms = 2000' | grep 'restart needed for raft.election_ms'
    _install-with '' | grep 'changed no setting\.$'
}

_install-with() {
    cat original.toml - <<<"$1" >cluster.toml
    conclave setup bundle cluster.toml >&2
    on kms-1 conclave setup install - <pki/bundles/kms-1.example.org.bundle 2>&1 || true
}
