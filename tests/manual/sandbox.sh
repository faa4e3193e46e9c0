#!/usr/bin/env bash
# Usage: sandbox.sh BINARY EXAMPLES PACKAGES COMMAND...
# Process 1 of a page's namespaces. Makes the real file system read-only, fills /run/manual and runs COMMAND.
set -euo pipefail
[ $$ = 1 ] || { echo "sandbox.sh must be the first process of new namespaces" >&2; exit 1; }

resolver=$(cat /etc/resolv.conf 2>/dev/null || true)
mount -t tmpfs -o mode=755 manual /run
mkdir -p /run/manual/{bin,build,clone,examples,machines,packages}
echo "$resolver" >/run/manual/resolv.conf
cp /etc/hosts /run/manual/hosts
touch /run/manual/bin/conclave
mount --bind -o ro "$1" /run/manual/bin/conclave
mount --bind -o ro . /run/manual/clone
mount --bind -o ro "$(dirname "$1")" /run/manual/build
[ ! -d "$2" ] || mount --bind -o ro "$2" /run/manual/examples
[ ! -d "$3" ] || mount --bind -o ro "$3" /run/manual/packages
mount -o remount,bind,ro /

# Not exec: this shell reaps the processes that lose their parent.
"${@:4}" || exit
