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
