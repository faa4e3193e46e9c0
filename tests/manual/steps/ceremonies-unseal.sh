# shellcheck shell=bash

shares=conclave-dev/shares

# Seals the cluster and submits all required shares but the reader's.
seal-and-start() {
    conclave operator seal --yes
    conclave operator unseal --share-file $shares/share-1.txt --share-file $shares/share-3.txt
}
