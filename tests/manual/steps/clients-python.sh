# shellcheck shell=bash
# Hidden steps of docs/clients/python.md.

# Makes git fetch the project's address from a local repository that has the SDK of this checkout.
serve-repository() {
    git init --quiet /tmp/repository
    cp -rL /run/manual/clone/sdk /tmp/repository
    git -C /tmp/repository add sdk
    git -C /tmp/repository -c user.name=test -c user.email=test@example.org commit --quiet --message SDK
    git config --global url.file:///tmp/repository.insteadOf https://example.org/conclave
}

# Continues with the roles that docs/clients/README.md grants.
use-narrow-token() {
    conclave principal create shop
    conclave role bind Encrypter --principal shop --scope key:demo
    conclave role bind Decrypter --principal shop --scope key:demo
    conclave key-ring create shop
    conclave principal home shop --ring shop
    conclave role bind Writer --principal shop --scope ring:shop --only CreateKey,Encrypt,Decrypt,ListKeys
    conclave token create shop --token-out shop.token
    export CONCLAVE_TOKEN_FILE=$PWD/shop.token
}
