# shellcheck shell=bash
# Hidden steps of docs/operations/offsite-backups.md.

lose-all-sites() {
    local node
    for node in 1 2 3 4; do
        kill-node $node
        on kms-$node rm -r /var/lib/conclave/data{,.old} --force
    done
    on kms-1 install -o conclave -m 0400 /dev/stdin /run/backup.identity <backup.identity
}
