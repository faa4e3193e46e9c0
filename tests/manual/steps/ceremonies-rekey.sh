# shellcheck shell=bash
# shellcheck source=ceremonies-common.sh
. "$(dirname "${BASH_SOURCE[0]}")/ceremonies-common.sh"

# Verifies all new shares but the reader's, which it delivers.
verify-others() {
    age -d -i ann.key new-shares/share-1.age | conclave operator rekey prove --share-file -
    age -d -i eve.key new-shares/share-3.age | conclave operator rekey prove --share-file -
    cp new-shares/share-2.age .
}
