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

install-package() {
    scp target/dist/conclave_*.deb "$1:/tmp/conclave.deb"
    on "$1" apt-get install -y /tmp/conclave.deb
}

# wipe-host HOST: leaves only the package on a host.
wipe-host() {
    on "$1" systemctl stop conclave
    on "$1" find /etc/conclave /var/lib/conclave -mindepth 1 -delete
}

# join-from-bundle ID: lets a replaced host join. Its node must not start before the bundle has a token.
join-from-bundle() {
    local bundle=pki/bundles/kms-$1.example.org.bundle
    on "kms-$1" conclave setup install - <"$bundle" | grep 'was not started'

    conclave --token-file olga.token operator members add "$1" --plan cluster.toml || test $? = 4
    approve-open-requests
    on "kms-$1" conclave setup install - <"$bundle"
    conclave --token-file olga.token operator members promote "$1" --wait 5m --plan cluster.toml || test $? = 4
    approve-open-requests

    wait-for members-match 'length == 4 and all(.role == "voter" and .state != "unreachable")'
    test "$(grep -rl 'PRIVATE KEY' pki)" = pki/prometheus.key
}
