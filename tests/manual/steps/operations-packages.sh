# shellcheck shell=bash
# Hidden steps of docs/operations/packages.md.

# Fills a writable directory with two of the built artifacts. The others are large.
copy-artifacts() {
    mkdir -p "$1"
    cp /run/manual/packages/*.{tgz,whl} "$1"
    grep -E '\.(tgz|whl)$' /run/manual/packages/SHA256SUMS >"$1/SHA256SUMS"
}

# Signs a release as its publisher, and enters a directory to which only one artifact was downloaded.
download-release() {
    copy-artifacts download
    conclave key create publisher --algorithm ecdsa-p256
    conclave key public-key publisher --out publisher.pem
    deploy/package/sign.py download --key publisher --public-key publisher.pem
    mv publisher.pem download/releases.pem
    rm download/*.whl
    cd download || return
}
