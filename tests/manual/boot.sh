#!/usr/bin/env bash
# Usage: boot.sh NAME ADDRESS ROOT CGROUP
# Boots a disposable copy of the Debian root ROOT with systemd, in a child of the control group CGROUP. Root on every
# machine can log in to every other with the key /run/manual/ssh-key.
set -euo pipefail
name=$1 address=$2 disk=/run/manual/machines/$1
root=$disk/root

mkdir -p "$disk"/{upper,work,root}
mount -t overlay -o "lowerdir=$3,upperdir=$disk/upper,workdir=$disk/work" overlay "$root"
cp /run/manual/hosts "$root/etc/hosts"
echo "$name" >"$root/etc/hostname"
install -D -m 0600 /run/manual/ssh-key "$root/root/.ssh/id_ed25519"
cp /run/manual/ssh-key.pub "$root/root/.ssh/authorized_keys"
echo "* $(cat "$root/etc/ssh/ssh_host_ed25519_key.pub")" >"$root/root/.ssh/known_hosts"
# A terminal of sudo's own would hide from terminal.py that a program waits for an answer.
install -m 0440 /dev/stdin "$root/etc/sudoers.d/terminal" <<<'Defaults !use_pty'

ip netns add "$name"
ip link add name "$name" master bridge0 up type veth peer name eth0 netns "$name"
ip -n "$name" address add "$address/24" dev eth0
ip -n "$name" link set dev eth0 up
ip -n "$name" link set dev lo up

mkdir "$4/$name"
echo $$ >"$4/$name/cgroup.procs"
# systemd-nspawn is shown only this control group, in the unified hierarchy, whatever the machine uses. It takes
# the root of the hierarchy from process 1, so it must be that process.
exec unshare --cgroup --pid --fork --mount-proc \
    sh -ec 'umount --recursive /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup; exec "$@"' - \
    systemd-nspawn --quiet --boot --register=no --keep-unit --console=passive --link-journal=no --resolv-conf=off \
    --capability=CAP_IPC_LOCK \
    --directory="$root" --machine="$name" --network-namespace-path="/run/netns/$name" --bind=/run/manual
