# shellcheck shell=bash
# Hidden steps of docs/operations/members.md.

# Unseals all nodes and waits until the cluster survives a failure again.
settle() {
    unseal
    wait-prints '^survives 1' conclave status
}

# members-match FILTER: succeeds if the jq filter holds for the list of members.
members-match() {
    conclave --token-file olga.token operator members list -o json | jq -en "input | .members | $1"
}

# wait-learner ID: waits until the node has joined and caught up.
wait-learner() {
    wait-prints "^$1 .*learner.* 0( |\$)" conclave --token-file olga.token operator members list
}

# wait-voters COUNT: waits until the cluster has that many members, all of them voters.
wait-voters() {
    wait-for members-match "length == $1 and all(.role != \"learner\")"
}

# Checks that the replaced node 3 votes again, then kills nodes 2 and 3 and stops node 1.
lose-quorum() {
    wait-voters 3
    settle
    kill-node 2
    kill-node 3
    on kms-1 systemctl stop conclave
}
