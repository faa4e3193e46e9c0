# shellcheck shell=bash disable=SC2034 # The pages use the variables.
# Steps that the pages in docs/ceremonies/ share. The reader holds share 2.

shares=conclave-dev/shares
share=$shares/share-2.txt

# Creates three custodians' age keys and sets their recipients. The reader is bob.
create-recipients() {
    local name
    for name in ann custodian eve; do
        age-keygen -o $name.key
    done
    ann=$(age-keygen -y ann.key)
    bob=$(age-keygen -y custodian.key)
    eve=$(age-keygen -y eve.key)
}

# submit-others rekey|rotate-wrapping-key: sets `id` and submits all required shares but the reader's.
submit-others() {
    id=$(conclave operator "$1" status -o json | jq -er .seal.renewal.id)
    conclave operator "$1" share --id "$id" --share-file $shares/share-1.txt --share-file $shares/share-3.txt
}
