# shellcheck shell=bash
# Hidden steps of docs/clients/go.md.

# Provides the Go of .ci/install, with the standard library that earlier sections have compiled.
provide-go() {
    export PATH=$PROGRAMS/go/bin:$PATH GOCACHE=$PROGRAMS/cache/go GOPATH=$HOME/go GOPROXY=off GOTOOLCHAIN=local CGO_ENABLED=0
    # `go test` would analyze the standard library again.
    export GOFLAGS=-vet=off
    go telemetry off
}

# as-application ROLE@KEY...: continues with a token that has only these roles.
as-application() {
    local grant
    conclave principal create shop
    for grant in "$@"; do
        conclave role bind "${grant%@*}" --principal shop --scope "key:${grant#*@}"
    done
    conclave token create shop --token-out shop.token
    export CONCLAVE_TOKEN_FILE=$PWD/shop.token
}
