# shellcheck shell=sh
# A restart would seal the node, so an upgrade leaves it running. The operator restarts one node at a time.
systemd-sysusers /usr/lib/sysusers.d/conclave.conf
# The package does not own these directories, so no package manager removes them.
[ -d /etc/conclave ] || install -d -m 0755 /etc/conclave
[ -d /var/lib/conclave ] || install -d -m 0700 -o conclave -g conclave /var/lib/conclave
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || true
    if systemctl --quiet is-active conclave.service; then
        echo "conclave: the node still runs the previous release. Restart one node at a time: systemctl restart conclave"
    fi
    if systemctl --quiet is-active conclave-kms-plugin.service; then
        echo "conclave: the plugin still runs the previous release. Run: systemctl restart conclave-kms-plugin"
    fi
fi
for file in /usr/local/bin/conclave /usr/local/lib/systemd/system/conclave* /etc/systemd/system/conclave.service; do
    if [ -f "$file" ]; then
        echo "conclave: $file takes precedence over the package's file. Remove it before you restart the node."
    fi
done
