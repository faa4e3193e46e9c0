#!/usr/bin/env bash
# Usage: ceph_storage.sh MONITOR_PORT GATEWAY_PORT
#
# Runs the smallest Ceph cluster that can hold a gateway's data: one monitor and one OSD in memory, on 127.0.0.1 and without
# authentication. There is no manager, and so no telemetry. Writes `ceph.conf` for the gateway, creates the S3 user `test`
# with the secret `test`, prints `ready`, and runs until it is terminated.
set -euo pipefail

readonly MONITOR=[v2:127.0.0.1:$1] DATA=$PWD/ceph-data
export CEPH_CONF=$PWD/ceph.conf
cluster_id=$(cat /proc/sys/kernel/random/uuid)
osd_id=$(cat /proc/sys/kernel/random/uuid)

mkdir -p "$DATA/osd"
cat >"$CEPH_CONF" <<END
[global]
fsid = $cluster_id
mon host = $MONITOR
ms bind msgr1 = false
auth cluster required = none
auth service required = none
auth client required = none
# The other mode needs the keys that authentication provides.
ms mon client mode = crc
run dir = $DATA
crash dir = $DATA
keyring = $DATA/keyring
admin socket = ""
log file = $DATA/\$type.log
osd pool default size = 1
osd pool default pg num = 1
osd crush chooseleaf type = 0

[mon]
mon data = $DATA/mon
mon cluster log to file = false
mon data avail crit = 0
paxos propose interval = 0.05

[osd]
public addr = 127.0.0.1
cluster addr = 127.0.0.1
osd data = $DATA/osd
osd objectstore = memstore

[client]
rgw data = $DATA
rgw frontends = beast endpoint=127.0.0.1:$2
rgw crypt require ssl = false
END

daemons=()
trap 'kill -KILL "${daemons[@]}"; wait' EXIT

monmaptool --create --fsid "$cluster_id" --addv a "$MONITOR" "$DATA/monmap"
ceph-mon --id a --mkfs --monmap "$DATA/monmap"
ceph-mon --id a --foreground &
daemons+=($!)

ceph osd new "$osd_id"
ceph-osd --id 0 --mkfs --osd-uuid "$osd_id"
ceph-osd --id 0 --foreground &
daemons+=($!)

radosgw-admin user create --uid test --display-name test --access-key test --secret-key test >/dev/null
echo ready
wait -n
