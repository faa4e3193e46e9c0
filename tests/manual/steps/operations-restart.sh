# shellcheck shell=bash
# Hidden steps of docs/operations/restart.md.

# Unseals all nodes and waits until the cluster survives a failure again.
settle() {
    unseal
    wait-prints '^survives 1' conclave status
}
