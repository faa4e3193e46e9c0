# shellcheck shell=bash
# Hidden steps of docs/clients/README.md.

# Repeats "Get a token" for the part on grpcurl, which has a cluster of its own.
create-shop-token() {
    conclave principal create shop
    conclave role bind Encrypter --principal shop --scope key:demo
    conclave role bind Decrypter --principal shop --scope key:demo
    conclave token create shop --token-out shop.token
}

# After a rotation, the stored ciphertext still decrypts, and a new one has the new version.
check-rotation() {
    conclave key rotate demo &&
        jq '{ciphertext}' encrypted.json | call Crypto/Decrypt | jq -r '.plaintext | @base64d' | grep -x hello &&
        echo '{"key": "demo", "plaintext": "aGVsbG8="}' | call Crypto/Encrypt | jq .version | grep -x 2
}
