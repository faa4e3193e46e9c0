# shellcheck shell=bash
# Hidden steps of docs/operations/monitoring.md.

# Creates the directories and the user that the nginx and prometheus packages provide.
prepare-packages() {
    local node
    for node in 1 2 3; do
        on kms-$node mkdir -p /etc/nginx/conf.d
    done
    id prometheus || systemd-sysusers --inline 'u prometheus -'
}
