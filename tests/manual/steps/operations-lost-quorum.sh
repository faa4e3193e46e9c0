# shellcheck shell=bash
# Hidden steps of docs/operations/lost-quorum.md. They use those of the pages that it continues.

# Checks that the replaced node 3 votes again, then kills nodes 2 and 3 and stops node 1.
lose-quorum() {
    wait-voters 3
    settle
    kill-node 2
    kill-node 3
    on kms-1 systemctl stop conclave
}
