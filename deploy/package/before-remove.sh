# shellcheck shell=sh
if [ -d /run/systemd/system ]; then
    systemctl disable --now conclave.service conclave-unseal.socket conclave-kms-plugin.service
elif command -v systemctl >/dev/null; then
    systemctl disable conclave.service conclave-unseal.socket conclave-kms-plugin.service || true
fi
