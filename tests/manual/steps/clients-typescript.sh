# shellcheck shell=bash
# Hidden steps of docs/clients/typescript.md.

# survives FAULT: runs the page's function `call` through a fault of clients-typescript.mjs.
survives() {
    cp /run/manual/clone/tests/manual/steps/clients-typescript.mjs .
    node --import tsx clients-typescript.mjs "$1"
}

# Continues with a token of its own, and creates the one that will replace it.
prepare-tokens() {
    conclave principal create shop
    conclave role bind Encrypter --principal shop --scope key:demo
    conclave token create shop --token-out shop.token
    conclave token create shop --token-out next.token
    export ADMIN_TOKEN_FILE=$CONCLAVE_TOKEN_FILE CONCLAVE_TOKEN_FILE=$PWD/shop.token
}
