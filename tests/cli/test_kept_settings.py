"""With one setting given, a command that changes a record keeps all of its other settings.

Every command and every option of such a command must be listed here, so that a new one cannot escape.
"""

import json
import re
from dataclasses import dataclass, field

import pytest
from operator_support import Script, seconds
from test_global_options import read_table

APPROVERS = ("m1", "m2", "m3", "m4")
PRINCIPALS = "conclave://test/principal"
# The program computes these fields from the settings, or from the time.
DERIVED = re.compile(r"(^|\.)(id|log_index|revision|next_at|preset|jwks_path|usable|backup|newest|\w+ed_at)(\.|$)")


@dataclass
class Walk:
    """`settings` maps an option to the fields that it changes and to its values, the first of which is no default."""

    command: str
    arguments: str
    show: str
    settings: dict
    first: str = ""
    by: str = "admin"
    no_settings: set = field(default_factory=set)


def periods(record):
    return {
        "--grace": (f"{record}.deletion_policy.grace_s", "4d", "5d"),
        "--auto-purge": (f"{record}.deletion_policy.auto_purge_s", "100d", "110d"),
        "--restore-window": (f"{record}.deletion_policy.restore_window_s", "31d", "32d"),
        "--purge-floor": (f"{record}.deletion_policy.purge_floor_s", "5h", "6h"),
    }


COMMON_KEY_SETTINGS = {
    "--description": ("key.description", "one", "two"),
    "--label": ("key.labels", "a=1", "b=2"),
    "--ring": ("key.ring", "left", "right"),
    "--rotate-every": ("key.rotation", "30d", "60d"),
    "--expires": ("key.expires_at", "2091-01-01", "2092-01-01"),
    "--max-versions": ("key.max_versions", "50", "60"),
    **periods("key"),
}
INSTANCE_RULES = {
    "--delete-now": ("delete_now", "no"),
    "--rotate-disabled": ("rotate_while_disabled", "no"),
    "--rotate-pending": ("rotate_while_pending", "no"),
    "--restore-to": ("restore_to", "enabled"),
    "--disable-deactivated": ("disable_deactivated", "no"),
    "--enable-cooldown": ("enable_cooldown_s", "10s", "20s"),
    "--restore-cooldown": ("restore_cooldown_s", "10s", "20s"),
    "--rotate-cooldown": ("rotate_cooldown_s", "1h", "2h"),
    "--rotation-restarts": ("rotation_restarts", "no"),
    "--lock-grants": ("lock_grants", "yes"),
    "--history": ("history", "drop"),
}
WALKS = [
    Walk(
        "key update",
        "rotated",
        "key show rotated",
        {
            **COMMON_KEY_SETTINGS,
            "--remove-label": ("key.labels", "x", "y"),
            "--max-uses": ("key.usage_limit", "1000", "2000"),
            "--at-limit": ("key.usage_limit.at_limit", "refuse"),
            "--min-version": ("key.transit", "2", "3"),
            "--lock-export": ("key.export", ""),
            "--dual-auth": ("key.dual_auth|key.approval", ""),
        },
    ),
    Walk(
        "key update",
        "cached",
        "key show cached",
        {
            "--max-cache-age": ("key.max_cache_age_s|key.message_format", "5m", "10m"),
            "--message-format": ("key.message_format", "2"),
            **COMMON_KEY_SETTINGS,
        },
    ),
    Walk(
        "key update",
        "forgetful/signer",
        "key show forgetful/signer",
        {
            "--publish-ahead": ("key.publication", "2h", "3h"),
            "--public-jwks": ("key.publication.public_jwks", "yes"),
            "--jwt-algorithm": ("key.publication.jwt_algorithm", "PS384", "RS384"),
            "--history": ("key.deletion_policy.history", "keep"),
            "--description": COMMON_KEY_SETTINGS["--description"],
        },
    ),
    Walk(
        "key register",
        "registered s3:bucket",
        "key show registered",
        {
            "--description": ("key.registrations.0.description", "one", "two"),
            "--prevent-deletion": ("key.registrations.0.prevent_deletion|key.protect", ""),
        },
        no_settings={"--remove", "--replace"},
    ),
    Walk(
        "instance update",
        "shop",
        "instance show shop",
        {
            "--keys": ("instance.quota.keys", "100", "200"),
            "--calls-per-second": ("instance.quota.calls_per_second", "500", "600"),
            "--login-prefix": ("instance.login_prefixes", *(f"{PRINCIPALS}/{name}-" for name in ("shop", "till"))),
            **periods("instance"),
            **{
                option: (f"instance.deletion_policy.{name}", *values)
                for option, (name, *values) in INSTANCE_RULES.items()
            },
        },
        # A preset is a value for the whole policy, and a lead is a principal of its own.
        no_settings={"--preset", "--lead", "--lead-principal", "--remove-login-prefix", "--ring"},
    ),
    Walk(
        "instance update",
        "shop --ring default",
        "key-ring list --instance shop",
        {
            "--algorithm": ("rings.0.defaults.algorithm", "aes-256-gcm-siv"),
            "--rotate-every": ("rings.0.defaults.rotate_every_s", "30d", "60d"),
            "--max-cache-age": ("rings.0.defaults.max_cache_age_s", "5m", "10m"),
            "--message-format": ("rings.0.defaults.message_format", "2"),
        },
    ),
    Walk(
        "principal update",
        "app",
        "principal show app",
        {
            "--email": ("principal.email", "a@example.org", "b@example.org"),
            "--home-ring": ("principal.home_rings", "left", "right"),
            "--add-group": ("principal.groups", "one", "two"),
            "--remove-group": ("principal.groups", "x", "y"),
        },
        no_settings={"--no-home-ring"},
    ),
    Walk(
        "role bind",
        "Writer --principal app --scope instance:default",
        "role list --principal app --role Writer",
        {
            "--expires": ("bindings.0.until", "2091-01-01", "2092-01-01"),
            "--only": ("bindings.0.restriction", "Encrypt,Decrypt", "Encrypt"),
            "--context": ("bindings.0.restriction.context", "tenant=a"),
        },
        no_settings={"--principal", "--group", "--scope", "--replace"},
    ),
    Walk(
        "issuer add",
        "corp",
        "issuer list",
        {
            "--audience": ("issuers.0.audience", "one", "two"),
            "--algorithm": ("issuers.0.algorithms", "EdDSA --algorithm ES256", "EdDSA"),
            "--login-client-id": ("issuers.0.login_client_id", "one", "two"),
            "--login-scope": ("issuers.0.login_scopes", "groups", "email"),
        },
        first="--url https://127.0.0.1:9/idp --jwks-file jwks.json",
        # The first two are given first, and `issuer list` shows that they stay. A secret stays with its client only, as
        # `test_login.py` checks.
        no_settings={"--url", "--jwks-file", "--login-public-secret-file", "--replace"},
    ),
    Walk(
        "operator snapshot schedule",
        "",
        "operator snapshot schedule",
        {
            "--keep": ("schedule.keep", "50", "70"),
            "--every": ("schedule.every_s", "7h", "8h"),
            "--to": ("schedule.folder", "{directory}/one", "{directory}/two"),
        },
        first="--to {directory}/first",
        by="olga",
    ),
    Walk(
        "policy set",
        "instance:guarded",
        "policy list instance:guarded",
        {
            "--operations": ("policies.0.operations", "DeleteKey,PurgeKey", "DeleteKey,PurgeKey,RotateKey"),
            "--approvers": ("policies.0.approvers", "3"),
            "--ttl": ("policies.0.ttl_s", "3d", "2d"),
            "--role": ("policies.0.role", "Writer"),
            "--signed": ("policies.0.signed", ""),
            "--passkeys": ("policies.0.passkeys", ""),
            "--groups": ("policies.0.groups", "approvers"),
        },
        first="--operations DeleteKey --approvers 2",
        # A preset is a list of operations, no test has a security key to approve with, and --unsigned undoes --signed.
        no_settings={"--preset", "--existing-keys", "--replace", "--security-keys", "--unsigned"},
    ),
    Walk(
        "policy set",
        "instance:team",
        "policy list instance:team",
        {"--exclusive": ("policies.0.exclusive", ""), "--ttl": ("policies.0.ttl_s", "3d", "2d")},
        first="--operations DeleteKey --approvers 2",
    ),
    Walk(
        "policy set",
        "key:granting",
        "policy list key:granting",
        {"--grant-uses": ("policies.0.grant.uses", "8", "7"), "--grant-for": ("policies.0.grant.for_s", "8m", "7m")},
        first="--operations Sign --grant-uses 9 --grant-for 9m",
    ),
]
# Each has one setting beside what identifies the record, and a test of its own below or in `test_login.py`.
RENEWALS = {"token renew", "pki issue", "login"}
READ_ONLY = """
    approval list, approval show, approval verify,
    audit export, audit list, audit report, audit tail, audit verify,
    bench, completions, copy-tls, data-key, decapsulate, decrypt, decrypt-asymmetric, encapsulate, encrypt,
    erasure list, erasure show, erasure verify, instance list, instance show, issuer list, jwt sign,
    key certificate show, key csr, key export, key history, key impact, key list, key public-key, key show, key usage,
    key version list, key-ring list, kmip list, mac, manual, notify list, operator assess, operator diagnose,
    operator members list, operator snapshot copy, operator snapshot save, operator snapshot verify, operator status,
    operator upcoming, policy list, principal list, principal prepare, principal show, random, rewrap, role check,
    role list, role suggest, setup check, setup example, shared-secret, sign, status, token list, verify, whoami
"""
CREATE_A_RECORD = """
    access-key create, instance create, key create, key import, key import-params, key-ring create, kmip create,
    kmip enroll, migrate data, migrate kmip, notify add, operator auto-unseal enable, operator init,
    operator members add, operator recover start, operator rekey start, operator rotate-wrapping-key start,
    pki cluster, pki init, principal create, principal credential add, token create
"""
CHANGE_ONE_THING = """
    approval approve, approval reject, approval withdraw, instance close, instance delete, instance floor,
    instance reopen, issuer remove, key alias add, key alias remove, key cancel-deletion, key certificate set,
    key delete, key delete-now, key disable, key enable, key purge, key restore, key rotate, key trim,
    key version disable, key version enable, key-ring delete, kmip acknowledge, kmip name add, kmip name move,
    kmip name remove, kmip reinstate, notify remove, notify test, operator accept-time, operator auto-unseal disable,
    operator confirm-restore, operator drill, operator members clear-claim, operator members demote,
    operator members promote, operator members remove, operator members site, operator members transfer-leader,
    operator recover prove, operator recover stop, operator recover-quorum, operator rejoin, operator rekey cancel,
    operator rekey finish, operator rekey prove, operator rekey share, operator reload, operator retire,
    operator revoke-certificate, operator rotate-wrapping-key cancel, operator rotate-wrapping-key share,
    operator seal, operator snapshot end-offsite, operator snapshot restore, operator unseal, policy accept,
    policy remove, principal credential revoke, principal disable, principal resume, principal suspend, role unbind,
    token revoke
"""
FOLLOW_A_FILE_OR_A_SOURCE = """
    dev, kms-plugin, manifest, migrate vault, server, setup bundle, setup install, unseal-helper
"""


@pytest.fixture(scope="module")
def kms(shared_site):
    shared_site.cluster()
    kms = Script(shared_site)
    kms.person("olga", "Operator")

    kms.run("instance create team")
    for name in APPROVERS:
        shared_site.execute("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", name)
        roles = "--role Manager@cluster --role Writer@cluster --role Manager@instance:team --group approvers"
        kms.run(f"principal create {name} {roles} --token-out {name}.token --signing-key {name}.pub")

    for line in (
        *("principal create app --group x --group y", "key-ring create left", "key-ring create right"),
        *("instance create shop", "instance create guarded", "instance create forgetful --history drop"),
        *("key create rotated --exportable --label x=1 --label y=1", "key rotate rotated", "key rotate rotated"),
        *("key create cached", "key create registered", "key create idp --algorithm ed25519"),
        "key create granting --algorithm ed25519",
    ):
        kms.run(line)
    shared_site.execute("openssl", "genrsa", "-out", "rsa.pem", "2048")
    kms.run("key import forgetful/signer --algorithm rsa-2048 --key-file rsa.pem")
    kms.run("key public-key idp --format jwks --out jwks.json")
    return kms


def fields(value, path=""):
    """Returns the values that are set, by their path."""
    if isinstance(value, dict | list) and value:
        items = value.items() if isinstance(value, dict) else enumerate(value)
        return {name: it for key, item in items for name, it in fields(item, f"{path}{key}.").items()}
    return {} if value in (None, 0, False, "", [], {}) or DERIVED.search(path[:-1]) else {path[:-1]: json.dumps(value)}


@pytest.mark.parametrize("walk", WALKS, ids=lambda walk: f"{walk.command} {walk.arguments}")
def test_one_setting_leaves_the_others(kms, walk):
    def change(options):
        line = f"{walk.command} {walk.arguments} {options.format(directory=kms.directory)}"
        kms.approved(f"{line} --accept weaker-protection,wider-access,missed-rows,fewer-backups", walk.by, *APPROVERS)
        return fields(kms.run(walk.show, walk.by))

    before = (
        change(walk.first) if walk.first or walk.no_settings >= {"--replace"} else fields(kms.run(walk.show, walk.by))
    )

    # In the second round, every other setting has a value that is not its default.
    for turn in (0, 1):
        for option, (own, *values) in walk.settings.items():
            after = change(f"{option} {values[min(turn, len(values) - 1)]}")
            changed = {name for name in before | after if before.get(name) != after.get(name)}

            assert all(re.match(own, name) for name in changed), f"{option} has changed {changed}"
            assert bool(changed) == (turn < len(values)), f"{option} has changed {changed}"
            before = after


def test_every_command_is_walked_or_has_no_settings_to_keep():
    others = ",".join([READ_ONLY, CREATE_A_RECORD, CHANGE_ONE_THING, FOLLOW_A_FILE_OR_A_SOURCE]).split(",")
    listed = [*{walk.command for walk in WALKS}, *RENEWALS, *(name.strip() for name in others)]

    assert sorted(listed) == sorted(read_table())


@pytest.mark.parametrize("command", sorted({walk.command for walk in WALKS}))
def test_every_option_is_walked(kms, command):
    section = kms.attempt(f"{command} --help").stdout.partition("\nOptions:")[2].partition("\nExamples:")[0]
    listed = {option for walk in WALKS if walk.command == command for option in (*walk.settings, *walk.no_settings)}

    assert set(re.findall(r"^ {2,6}(--[a-z0-9-]+)", section, re.MULTILINE)) == listed


def test_a_renewed_token_keeps_its_lifetime(kms):
    created = kms.run("token create app --expires 1h --token-out app.token")["token"]
    renewed = kms.run("token renew --token-out renewed.token", "app")["token"]

    assert seconds(renewed["expires_at"]) - seconds(created["expires_at"]) < 600


def test_a_renewed_certificate_keeps_its_lifetime_and_its_names(kms):
    issued = kms.run("pki issue --dir pki --node 7 --host one.example --expires 90d")
    renewed = kms.run("pki issue --dir pki --node 7 --renew")

    assert renewed["hosts"] == ["one.example"]
    assert seconds(renewed["expires_at"]) - seconds(issued["expires_at"]) < 600
