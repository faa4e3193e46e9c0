# shellcheck shell=bash

# Encrypts share 2 of the installed cluster to the reader's age key.
encrypt-share() {
    age -r "$(age-keygen -y custodian.key)" -o share-2.age shares/share-2.txt
}
