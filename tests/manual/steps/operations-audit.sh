# shellcheck shell=bash
# Hidden steps of docs/operations/audit.md.

use-a-key() {
    conclave key create orders
    echo 'attack at dawn' | conclave encrypt orders --out cipher
}
