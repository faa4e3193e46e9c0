"""Steps for instances, key rings, keys and cryptography."""

from guards.api.process import output
from guards.api.session import Session
from guards.api.shapes import pick

FUTURE = "2099-01-01T00:00:00Z"
REQUEST_ID = "0190c3a0-0000-7000-8000-000000000001"


def instances(s: Session) -> None:
    """Creates the instance `shop`, in which keys can be restored and purged at once."""
    s.ok("instance floor")
    s.ok("instance floor 0s")
    s.ok("instance create shop --preset soft-delete --purge-floor 0s --restore-cooldown 0s --enable-cooldown 0s")
    s.ok("instance update shop --rotate-cooldown 0s")
    s.ok("instance create spare --preset scheduled")
    s.ok("instance update spare --grace 14d")
    s.ok("instance update spare --history drop")
    s.ok("instance update spare --keys 10 --calls-per-second 1000")
    s.ok("instance show spare")
    s.ok("instance show default")
    s.ok("instance list")
    s.ok("instance delete spare --yes")
    s.fails("ALREADY_EXISTS", "instance create shop")
    s.ok("key-ring create billing")
    s.ok("key-ring create empty")
    s.ok("key-ring list")
    s.ok("instance update default --ring empty --rotate-every 90d --max-cache-age 5m --message-format 2")
    s.ok("key-ring delete empty")
    s.ok("principal create purger")
    s.ok("role bind KeyPurge --principal purger --scope cluster")
    s.ok("token create purger --token-out purger.token")


def lifecycle(s: Session) -> None:
    """Takes the key `orders` through every state, and leaves it enabled."""
    s.ok(f"key create orders --ring billing --description d --label a=b --expires {FUTURE} --rotate-every 90d")
    s.ok("key update orders --description Orders --label team=sales --remove-label a")
    s.ok(f"key rotate orders --request-id {REQUEST_ID}")
    s.ok(f"key rotate orders --request-id {REQUEST_ID}")
    s.fails("REQUEST_ID_REUSED", f"key rotate demo --request-id {REQUEST_ID}")
    s.fails("VERSION_STATE", "key version disable orders 2")
    s.ok("key version disable orders 1")
    s.ok("key version enable orders 1")
    s.ok("key alias add orders sales")
    s.ok("key alias remove orders sales")
    s.ok("key update orders --rotate-every 30d")
    s.ok(f"key update orders --expires {FUTURE}")
    s.ok("key update orders --max-uses 1000000 --at-limit rotate")
    s.ok("key trim orders --below 2 --yes")
    s.ok("key trim orders --cancel")
    s.ok("key update orders --min-version 1 --max-versions 200")
    s.ok("key register orders s3:backups --description Backups --prevent-deletion")
    s.fails("RETENTION", "key delete orders --yes")
    s.ok("key register orders s3:logs")
    s.ok("key impact orders")
    s.ok("key show orders")
    s.ok("key register orders s3:backups --remove")
    s.fails("REGISTERED", "key delete orders --yes")
    s.ok("key disable orders --yes")
    s.fails("KEY_STATE", "key disable orders --yes")
    s.ok("key enable orders")
    s.ok("key delete orders --force --yes")
    s.ok("key show orders")
    s.ok("key cancel-deletion orders")
    s.ok("key delete orders --force --yes")
    key = pick(s.ok("key delete-now orders --yes"), "key.id")
    s.ok("key list --all")
    s.fails("TOO_EARLY", "key purge {key} --yes --token-file purger.token", key=key)
    s.ok("key restore {key}", key=key)
    s.ok("key enable orders")

    s.ok("key disable orders --yes")
    s.ok("key enable --ring billing --yes")
    s.ok("key history orders")
    s.ok("key list --state Enabled --ring billing")
    s.ok("key list --search ord")
    s.ok("key list --label team=sales")
    s.ok("key list --cursor {cursor}", cursor=pick(s.ok("key list --limit 1"), "next_cursor"))
    s.fails("NOT_EMPTY", "key-ring delete billing")
    s.fails("NOT_FOUND", "key show missing")
    s.fails("INVALID_ARGUMENT", "key show")
    s.fails("POLICY_INVALID", "instance update shop --restore-window 90d --auto-purge 1d")
    key = pick(s.ok("key create doomed --instance shop"), "key.id")

    # A receipt names a kept backup only if one was written before the purge.
    s.wait_for("key.backup", "key show doomed --instance shop")
    s.ok("key delete doomed --yes --instance shop")
    s.ok("key purge {key} --yes --token-file purger.token", key=key)
    erasures(s, key)


def erasures(s: Session, key: object) -> None:
    """Fetches and verifies the receipts for a purged key."""
    s.wait_for("attested.2", f"erasure show {key} --token-file purger.token")
    s.ok("erasure show {key} --bundle receipts.json --token-file purger.token", key=key)
    s.describe_file("erasure bundle", "receipts.json")
    s.ok("erasure list --token-file purger.token")
    s.ok("erasure show {key} --token-file purger.token", key=key)
    keys = pick(s.ok("erasure list --node-keys --token-file purger.token"), "node_keys")
    (s.work / "node-keys").write_text("".join(f"node-{it['node']} {it['key']}\n" for it in keys))
    s.ok("erasure verify receipts.json --trust node-keys")


def cryptography(s: Session) -> None:
    """Encrypts and decrypts in each format."""
    (s.work / "plain").write_text("attack at dawn")
    s.ok("encrypt orders plain --aad context --out cipher")
    s.ok("encrypt orders plain")
    s.ok("encrypt orders plain --format binary --aad-file plain --out stream")
    s.ok("decrypt cipher --aad context")
    s.ok("decrypt stream --key orders --aad-file plain --out decrypted")
    s.fails("CIPHERTEXT_INVALID", "decrypt cipher")
    s.fails("CIPHERTEXT_WRONG_KEY", "decrypt cipher --aad context --key demo")
    s.fails("LOCAL_FILE", "decrypt missing")
    s.ok("rewrap cipher --aad context")
    s.ok("rewrap cipher --aad context --out rewrapped")
    s.ok("data-key orders --wrapped-out wrapped.key")
    s.ok("data-key orders --bytes 16 --wrapped-out wrapped-2.key --plain-out plain.key")
    s.ok("random")
    s.ok("random --bytes 32 --out random.key")

    s.wait_for("key.last_used_at", "key show orders")
    s.wait_for("key.backup", "key show orders")
    s.ok("key usage orders")
    s.ok("key impact orders")
    s.ok("key show orders")
    s.ok("key version list orders")
    s.ok("key list")


def key_pairs(s: Session) -> None:
    """Signs, verifies and derives secrets."""
    for algorithm in ("rsa-2048", "ecdsa-p256", "hmac-sha256", "rsa-oaep-2048", "ecdh-p256", "ml-kem-768"):
        s.ok(f"key create {algorithm} --algorithm {algorithm}")
    s.ok("sign rsa-2048 plain --out plain.sig")
    s.ok("verify rsa-2048 plain.sig plain")
    s.ok("mac hmac-sha256 plain")
    s.ok("key public-key ecdsa-p256 --out peer.pem")
    s.ok("shared-secret ecdh-p256 peer.pem")
    s.ok("encapsulate ml-kem-768 --wrapped-out secret.kem")
    s.ok("decapsulate ml-kem-768 secret.kem")
    s.ok("data-key orders --algorithm ed25519 --wrapped-out pair.enc --public-out pair.pem")
    s.ok("key public-key rsa-oaep-2048 --out rsa.pem")
    oaep = "-pkeyopt rsa_padding_mode:oaep -pkeyopt rsa_oaep_md:sha256"
    output(f"openssl pkeyutl -encrypt -pubin -inkey rsa.pem {oaep} -in random.key -out random.oaep".split(), s.work)
    s.ok("decrypt-asymmetric rsa-oaep-2048 random.oaep")
    s.fails("CIPHERTEXT_INVALID", "decrypt-asymmetric rsa-oaep-2048 secret.kem")
    s.fails("exit 1", "verify rsa-2048 plain.sig random.key")
    s.ok("sign ecdsa-p256 plain --format raw --hash sha256")
    output(["openssl", "genpkey", "-algorithm", "ed25519", "-out", "legacy.pem"], s.work)
    s.ok("key import legacy --key-file legacy.pem")

    s.ok("key public-key legacy --out legacy.pub")
    s.ok("key import vendor --public-key-file legacy.pub")
    s.fails("KEY_KIND", "sign vendor plain")

    tokens_and_certificates(s)


def tokens_and_certificates(s: Session) -> None:
    """Signs a JWT, and requests and stores a certificate."""
    (s.work / "claims.json").write_text('{"sub": "ann"}')
    s.ok("key update legacy --publish-ahead 1h --public-jwks yes")
    s.ok("jwt sign legacy claims.json --expires 5m")
    s.ok("key public-key legacy --format jwks")
    s.ok("key csr legacy --subject CN=shop --san shop.example.org --out legacy.csr")
    output(["openssl", "x509", "-req", "-in", "legacy.csr", "-key", "legacy.pem", "-out", "legacy.crt"], s.work)
    s.ok("key certificate set legacy legacy.crt")
    s.ok("key certificate show legacy")
    s.ok("key certificate set legacy --none --version 1")


def derived_keys(s: Session) -> None:
    """Encrypts under a key that is derived for a context."""
    s.ok("encrypt orders plain --context tenant --out derived")
    s.ok("decrypt derived --context tenant")
    s.fails("CIPHERTEXT_INVALID", "decrypt derived --context other")

    s.ok("key create rows")
    s.ok("key update rows --max-cache-age 1h --message-format 2")
    s.ok("key rotate rows --yes")


def imports(s: Session) -> None:
    """Imports and exports keys."""
    s.ok("key import-params --out params.pem")
    wrap = "openssl pkeyutl -encrypt -pubin -inkey params.pem -in random.key -out import.wrapped"
    options = ("rsa_padding_mode:oaep", "rsa_oaep_md:sha256", "rsa_mgf1_md:sha256")
    output([*wrap.split(), *(word for option in options for word in ("-pkeyopt", option))], s.work)
    s.ok("key import partner --wrapped-file import.wrapped --params params.pem --exportable")
    s.ok("key export partner --out exported.key")
    s.ok("key create webhook --algorithm secret")
    s.fails("KEY_KIND", "encrypt webhook plain")
