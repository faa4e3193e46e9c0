# shellcheck shell=bash

# Encrypts share 2 of the installed cluster to the reader's age key.
encrypt-share() {
    age -r "$(age-keygen -y custodian.key)" -o share-2.age shares/share-2.txt
}

# Seals the cluster and submits all required shares but the reader's.
seal-and-start() {
    conclave operator seal --yes
    conclave operator unseal --share-file shares/share-1.txt --share-file shares/share-3.txt
}
