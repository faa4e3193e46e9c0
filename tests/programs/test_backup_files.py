"""`snapshot save` writes a ledger that a restore accepts, and `snapshot copy` copies only backups and ledgers."""

import shutil

from support import read


def test_a_saved_ledger_has_the_nodes_facts_and_protects_an_older_backup(site):
    site.cluster()
    save = ["--token-file", site.principal("olga", "cluster", "Operator"), "operator", "snapshot", "save"]
    site.run("key", "create", "drafts")
    assert site.json(*save, "--out", "old")["backup"]["ledger_file"] == "old.ledger"
    site.run("key", "disable", "drafts", "--yes")
    site.run(*save, "--out", "-", "--ledger-out", "newer", text=False)
    for backup, ledger in ("same", "same"), ("-", "/dev/stdout"):
        refused = site.run(*save, "--out", backup, "--ledger-out", ledger, check=False)
        assert refused.returncode == 2 and "would both go to" in refused.stderr
    shutil.copy(site.directory / "data-1/ledger", site.directory / "of-node")

    def restore(ledger):
        report = site.json("operator", "snapshot", "restore", "old", "--data-dir", f"{ledger}.data", "--ledger", ledger)
        return {name: report[name] for name in ("disabled", "reapplied", "affected")}

    assert restore("old.ledger")["disabled"] == 0
    newer = restore("newer")
    assert newer["disabled"] == 1 and newer == restore("of-node")


def test_copy_takes_only_whole_backups_and_ledgers(site):
    site.cluster()
    token = site.principal("olga", "cluster", "Operator")
    site.run("--token-file", token, "operator", "snapshot", "save", "--out", "a")
    copy, backup = ["operator", "snapshot", "copy"], (site.directory / "a").read_bytes()
    assert site.run(*copy, "a.ledger", "--out", "-").stdout == read(site.directory / "a.ledger")
    site.run(*copy, "-", "--out", "b", input=backup, text=False)
    assert site.run(*copy, "-", "--out", "b", input=backup[:-100], text=False, check=False).returncode == 1
    assert (site.directory / "b").read_bytes() == backup
    for path, message in ("data-1/node.key", "neither a backup nor"), ("pki", "no scheduled backup"):
        refused = site.run(*copy, path, "--out", "-", check=False)
        assert (refused.returncode, refused.stdout) == (1, "") and message in refused.stderr
