"""Shares are encrypted to the recipients that age makes, and age decrypts them."""


def test_post_quantum_and_classic_recipients_can_be_mixed(site):
    options = []
    for number, kind in enumerate([["-pq"], [], ["-pq"]], 1):
        site.execute("age-keygen", *kind, "-o", f"{number}.key")
        options += ["--recipient", site.execute("age-keygen", "-y", f"{number}.key").stdout.strip()]
    assert options[1].startswith("age1pq1")
    site.configure()
    site.start()
    site.init(*options)
    for number in (1, 2):
        share = site.execute("age", "--decrypt", "-i", f"{number}.key", f"shares/share-{number}.age").stdout
        site.run("operator", "unseal", "--share-file", "-", input=share)
    site.run("key", "create", "orders")
    assert site.execute("age", "--decrypt", "-i", "1.key", "shares/share-3.age", check=False).returncode != 0
