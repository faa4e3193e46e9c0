# shellcheck shell=bash

# Encrypts share 2 of the installed cluster to the reader's age key.
encrypt-share() {
    age -r "$(grep -o 'age1[a-z0-9]*' "$SCREEN")" -o share-2.age shares/share-2.txt
}

# Installs a software token under the name of the YubiKey's plugin.
install-plugin() {
    install -D /run/manual/clone/tests/programs/age_plugin.py plugins/age-plugin-yubikey
    PATH=$PWD/plugins:$PATH
}

# Seals the cluster and submits all required shares but the reader's.
seal-and-start() {
    conclave operator seal --yes
    conclave operator unseal --share-file shares/share-1.txt --share-file shares/share-3.txt
}
