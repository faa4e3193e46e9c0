# shellcheck shell=bash disable=SC2034 # The pages use the variables.
# Steps that the pages in docs/ceremonies/ share. The reader holds share 2.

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
