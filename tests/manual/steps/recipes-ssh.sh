# shellcheck shell=bash

# Makes `ssh server` reach a real sshd through a pipe. It trusts the files that the page writes.
provide-ssh-server() {
    ssh-keygen -q -t ed25519 -N '' -f /tmp/host-key
    mkdir -p /run/sshd
    # Not the substitute that connects the simulated hosts.
    hash -p /usr/bin/ssh ssh
    printf '%s\n' 'HostKey /tmp/host-key' 'StrictModes no' "AuthorizedKeysFile $PWD/authorized_keys" \
        "TrustedUserCAKeys $PWD/ssh-ca.pub" >/tmp/sshd_config
    echo "server $(cat /tmp/host-key.pub)" >/etc/ssh/ssh_known_hosts
    printf '%s\n' 'BatchMode yes' 'ProxyCommand /usr/sbin/sshd -i -f /tmp/sshd_config' >/etc/ssh/ssh_config
}
