# shellcheck shell=sh
# Even a purge keeps the keys, the configuration and the user who owns them.
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || true
fi
echo "conclave: the data in /var/lib/conclave and the configuration in /etc/conclave were kept."
