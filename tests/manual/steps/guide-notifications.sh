# shellcheck shell=bash
# Hidden steps of docs/guide/notifications.md.

# enable-delivery: restarts the development cluster with delivery enabled. A webhook's name must resolve, so the page's
# hosts point to the sandbox's loopback interface.
enable-delivery() {
    local config
    echo '127.0.0.1 hooks.example.org mail.example.org' >>/etc/hosts
    kill "$BACKGROUND_PID"
    wait "$BACKGROUND_PID" || true
    for config in conclave-dev/node-*/conclave.toml; do
        cat >>"$config" <<'TOML'

[notice]
allow = ["127.0.0.0/8"]

[notice.smtp]
host = "mail.example.org"
from = "conclave@example.org"
TOML
    done
    start-dev
}
