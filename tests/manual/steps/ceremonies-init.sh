# shellcheck shell=bash
# shellcheck source=ceremonies-common.sh
. "$(dirname "${BASH_SOURCE[0]}")/ceremonies-common.sh"

# Confirms the initialization with two of the encrypted shares.
first-unseal() {
    age -d -i ann.key shares/share-1.age | conclave operator unseal --share-file -
    age -d -i custodian.key share-2.age | conclave operator unseal --share-file -
    wait-for conclave --token-file admin.token key list
}
