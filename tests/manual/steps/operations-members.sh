# shellcheck shell=bash
# Hidden steps of docs/operations/members.md.

# members-match FILTER: succeeds if the jq filter holds for the list of members.
members-match() {
    conclave --token-file olga.token operator members list -o json | jq -en "input | .members | $1"
}

# wait-voters COUNT: waits until the cluster has that many members, all of them voters.
wait-voters() {
    wait-for members-match "length == $1 and all(.role != \"learner\")"
}

# wait-replaced ID: waits until the new member votes in place of the old one. Root ran `rejoin`, but must own no file.
wait-replaced() {
    wait-for members-match "map(select(.id == $1)) | length == 1 and all(.role == \"voter\" and .state != \"unreachable\")"
    on "kms-$1" test -f /var/lib/conclave/data/old-1/state.redb
    test -z "$(on "kms-$1" find /var/lib/conclave/data ! -user conclave)"
}
