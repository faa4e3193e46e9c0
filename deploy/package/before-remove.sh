# shellcheck shell=sh
if [ -d /run/systemd/system ]; then
    systemctl disable --now conclave.service conclave-unseal.socket
else
    systemctl disable conclave.service conclave-unseal.socket || true
fi
