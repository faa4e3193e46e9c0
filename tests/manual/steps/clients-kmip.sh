# shellcheck shell=bash

# Starts Ceph's monitor and OSD, writes ceph.conf, and points AWS's command line at the gateway's address.
provide-ceph() {
    in-background '^ready$' '/run/manual/clone/tests/programs/ceph_storage.sh 3300 7480'
    export AWS_ENDPOINT_URL=http://127.0.0.1:7480 AWS_DEFAULT_REGION=us-east-1
    export AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test
}
