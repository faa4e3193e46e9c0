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
