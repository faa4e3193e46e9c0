# shellcheck shell=bash
# Hidden steps of docs/operations/backup.md.

# Saves a backup with a destroyed key and an enabled one, then disables the latter, which only the ledger records.
change-after-backup() {
    conclave key create drafts
    conclave instance create shop --preset soft-delete
    conclave --instance shop key create letters
    conclave --instance shop key delete letters --yes
    rm conclave-backup
    conclave --token-file olga.token operator snapshot save --out conclave-backup
    CONCLAVE_ADDR=kms-1.example.org:7400 conclave key disable drafts --yes
    # A read makes node 1 apply the change, even if it is a follower.
    CONCLAVE_ADDR=kms-1.example.org:7400 conclave key show drafts
}
