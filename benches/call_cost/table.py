"""For each RPC and each page of the console, how to make a request that succeeds."""

import os
from base64 import b64encode
from collections.abc import Callable
from functools import cache

from world import TEAM, Message, World, ask

Row = Callable[[World], Message]

DATA = b64encode(b"sixteen bytes...").decode()
SCOPE = f"instance:{TEAM}"
PAGE = {"limit": 5}


def random(count: int) -> str:
    return b64encode(os.urandom(count)).decode()


def key(w: World, *steps: str, algorithm: str = "") -> Message:
    """A new key that has gone through these calls."""
    named = {"key": w.prepare("Keys/CreateKey", alias=w.name(), algorithm=algorithm, exportable=True)["keyId"]}
    for step in steps:
        w.prepare(f"Keys/{step}", **named)
    return named


@cache
def kept(w: World, algorithm: str = "") -> Message:
    return key(w, algorithm=algorithm)


@cache
def cacheable(w: World) -> Message:
    return after(w, "Keys/SetCacheAge", key(w), maxCacheAgeS=60)


@cache
def kmip_object(w: World) -> Message:
    request = {"randomBytes": 32, "encrypts": True, "decrypts": True, "activeFrom": "1970-01-01T00:00:00Z"}
    return {"key": w.prepare("Keys/CreateObject", **request)["keyId"]}


@cache
def purged(w: World) -> Message:
    return key(w, "DeleteKey", "DeleteNow", "PurgeKey")


def after(w: World, rpc: str, request: Message, **more: object) -> Message:
    """Returns `request` once it has been used for this call."""
    w.prepare(rpc, **request, **more)
    return request


def answered(w: World, rpc: str, request: Message, field: str) -> Message:
    return {field: w.prepare(rpc, **request)[field]}


def principal(w: World) -> Message:
    return {"principal": w.prepare("Access/CreatePrincipal", name=w.name())["principal"]["name"]}


def instance(w: World) -> Message:
    return {"instance": w.prepare("Instances/CreateInstance", name=w.name())["instance"]["name"]}


def ring(w: World) -> Message:
    return {"ring": after(w, "Instances/CreateKeyRing", {"name": w.name()})["name"]}


def binding(w: World) -> Message:
    return principal(w) | {"role": "Reader", "scope": SCOPE}


def allowance(w: World) -> Message:
    return principal(w) | {"actions": ["Decrypt"]}


def grant(w: World) -> Message:
    return key(w) | {"allowance": allowance(w), "retiringPrincipal": "lead"}


def access_policy(w: World) -> Message:
    return key(w) | {"policy": {"text": "{}", "allowances": [allowance(w)]}}


def stored(w: World, rpc: str, request: Message) -> Message:
    return {"key": request["key"], "id": w.prepare(rpc, **request)["id"]}


def policy(w: World) -> Message:
    return {"scope": f"key:{key(w)['key']}", "actions": ["DeleteKey", "RotateKey"], "approvers": 2}


def guarded(w: World) -> str:
    return str(after(w, "Approvals/SetApprovalPolicy", policy(w))["scope"].removeprefix("key:"))


def request_of(w: World, token: str) -> Message:
    return {"id": ask(w, "Keys/RotateKey", {"key": guarded(w)}, token)}


@cache
def open_request(w: World) -> Message:
    return request_of(w, w.colleague)


@cache
def bulk_request(w: World) -> Message:
    keys = f"{guarded(w)},{guarded(w)}"
    return {"id": w.prepare("Approvals/RequestKeyChanges", change="rotate", keys=keys)["requests"][0]["approvalId"]}


def newcomer(w: World) -> Message:
    scope, who = f"key:{guarded(w)}", principal(w)
    w.prepare("Access/BindRole", role="Manager", scope="cluster", **who)
    return {"scope": scope, "principals": [who["principal"]]}


def issuer(w: World) -> Message:
    return {"name": w.name(), "url": f"https://{w.name()}.invalid", "audience": "kms"}


def certificate_name(w: World) -> Message:
    return principal(w) | {"certSan": f"conclave://dev/principal/{w.name()}"}


def manifest(w: World) -> Message:
    return {"manifest": {"instance": TEAM, "keys": [{"name": f"{TEAM}/{w.name()}"}]}}


def encryption(w: World) -> Message:
    return kept(w) | {"plaintext": DATA}


def public_key(w: World, field: str, algorithm: str = "ed25519") -> Message:
    return {field: w.prepare("Crypto/GetPublicKey", **kept(w, algorithm))["der"]}


def ciphertext(w: World) -> Message:
    return answered(w, "Crypto/Encrypt", encryption(w), "ciphertext")


def message(w: World, algorithm: str = "ed25519") -> Message:
    return kept(w, algorithm) | {"message": DATA}


def signature(w: World) -> Message:
    return message(w) | answered(w, "Crypto/Sign", message(w), "signature")


def batch(item: Row) -> Row:
    return lambda w: {"items": [item(w)] * 10}


def trimmable(w: World) -> Message:
    minimum = {"minVersion": 2}
    return after(w, "Keys/ConfigureKey", key(w, "RotateKey"), **minimum) | {"minAvailableVersion": 2}


def constant(**request: object) -> Row:
    return lambda _: request


def rows(service: str, **table: Row) -> dict[str, Row]:
    return {f"{service}/{name}": row for name, row in table.items()}


EMPTY = constant()

CALLS = (
    rows(
        "Access",
        CreatePrincipal=lambda w: {"name": w.name()},
        OnboardPrincipal=lambda w: {"name": w.name(), "roles": [{"role": "Reader", "scope": SCOPE}]},
        OnboardTeam=lambda w: {"instance": TEAM, "addLoginPrefixes": [f"conclave://dev/principal/{w.name()}."]},
        GetPrincipal=constant(principal="colleague"),
        ListPrincipals=constant(**PAGE),
        UpdatePrincipal=lambda w: principal(w) | {"email": "a@example.org"},
        DisablePrincipal=principal,
        SuspendPrincipal=principal,
        ResumePrincipal=lambda w: after(w, "Access/SuspendPrincipal", principal(w)),
        AddToGroup=lambda w: principal(w) | {"group": "staff"},
        RemoveFromGroup=lambda w: after(w, "Access/AddToGroup", principal(w) | {"group": "staff"}),
        SetHomeRing=lambda w: principal(w) | ring(w),
        GetHomeRing=constant(principal="colleague"),
        AddCredential=certificate_name,
        RevokeCredential=lambda w: {"id": after(w, "Access/AddCredential", certificate_name(w))["certSan"]},
        AddIssuer=issuer,
        ListIssuers=EMPTY,
        RemoveIssuer=lambda w: {"name": after(w, "Access/AddIssuer", issuer(w))["name"]},
        SignIn=EMPTY,
        LogIn=EMPTY,
        SignOut=lambda w: {"tokenId": w.call("Access/SignIn", {}, w.lead)["token"]["id"]},
        GetCaller=EMPTY,
        ListPermissions=constant(scope=SCOPE),
        CreateToken=principal,
        CreateLimitedToken=lambda w: principal(w) | {"ttlS": 3_600, "maxTtlS": 86_400},
        CreateAccessKey=principal,
        ListTokens=constant(**PAGE),
        RevokeToken=lambda w: {"tokenId": w.prepare("Access/CreateToken", **principal(w))["token"]["id"]},
        RenewToken=constant(keepSecret=True),
        BindRole=binding,
        BindNarrowedRole=lambda w: binding(w) | {"restriction": {"actions": ["GetKey"]}},
        UnbindRole=lambda w: after(w, "Access/BindRole", binding(w)),
        ListBindings=constant(**PAGE),
        ListKeyBindings=kept,
        CheckRole=lambda w: kept(w) | {"principal": "colleague", "action": "Decrypt"},
        CreateGrant=grant,
        ListGrants=kept,
        RevokeGrant=lambda w: stored(w, "Access/CreateGrant", grant(w)),
        RetireGrant=lambda w: stored(w, "Access/CreateGrant", grant(w)),
        PutAccessPolicy=access_policy,
        GetAccessPolicy=kept,
        RemoveAccessPolicy=lambda w: stored(w, "Access/PutAccessPolicy", access_policy(w)),
        SuggestRoles=constant(principal="colleague"),
    )
    | rows(
        "Approvals",
        ListApprovalPolicies=EMPTY,
        ListKeyApprovalPolicies=constant(**PAGE),
        GetApprovalPolicy=constant(scope=SCOPE),
        SetApprovalPolicy=policy,
        RemoveApprovalPolicy=lambda w: {"scope": f"instance:{instance(w)['instance']}"},
        ListUnacceptedApprovers=constant(scope=SCOPE),
        AcceptApprovers=newcomer,
        RequestKeyChanges=lambda w: {"change": "rotate", "keys": f"{guarded(w)},{guarded(w)}"},
        ListApprovalKeys=bulk_request,
        ListApprovals=constant(state="open", **PAGE),
        GetApproval=open_request,
        Approve=lambda w: request_of(w, w.colleague),
        RejectApproval=lambda w: request_of(w, w.colleague),
        WithdrawApproval=lambda w: request_of(w, w.lead),
    )
    | rows(
        "Audit",
        ListAudit=constant(instance=TEAM, **PAGE),
        ReadAudit=constant(filter=PAGE),
        ReadReportData=constant(part="REPORT_PART_KEYS"),
        GetInstanceReport=EMPTY,
    )
    | rows(
        "Crypto",
        Encrypt=encryption,
        Decrypt=ciphertext,
        GenerateDataKey=kept,
        Rewrap=ciphertext,
        ExportKey=kept,
        Random=constant(bytes=16),
        BatchEncrypt=batch(encryption),
        BatchDecrypt=batch(ciphertext),
        BatchRewrap=batch(ciphertext),
        Sign=message,
        Verify=signature,
        Mac=lambda w: message(w, "hmac-sha256"),
        BatchSign=batch(message),
        BatchVerify=batch(signature),
        BatchMac=batch(lambda w: message(w, "hmac-sha256")),
        GetPublicKey=lambda w: kept(w, "ed25519"),
        DeriveSharedSecret=lambda w: kept(w, "x25519") | public_key(w, "peerPublicKey", "x25519"),
        Encapsulate=lambda w: kept(w, "ml-kem-768"),
        Decapsulate=lambda w: (
            kept(w, "ml-kem-768") | answered(w, "Crypto/Encapsulate", kept(w, "ml-kem-768"), "ciphertext")
        ),
        GenerateDataKeyPair=lambda w: kept(w) | {"algorithm": "ed25519"},
        UseTransitKey=lambda w: kept(w) | {"operation": "TRANSIT_OPERATION_ENCRYPT", "items": [{"data": DATA}]},
        SignJwt=lambda w: kept(w, "ed25519") | {"claims": "{}"},
        CreateCsr=lambda w: kept(w, "ed25519") | {"subject": "CN=shop"},
        GenerateBranchKey=cacheable,
        DecryptBranchKey=lambda w: {"ciphertext": w.prepare("Crypto/GenerateBranchKey", **cacheable(w))["wrapped"]},
        GetBranchKeys=batch(lambda w: cacheable(w) | {"purpose": "BRANCH_KEY_PURPOSE_ENCRYPT"}),
        GenerateMessageKey=cacheable,
        DecryptMessageKey=lambda w: answered(w, "Crypto/GenerateMessageKey", cacheable(w), "header"),
        ComputeIndex=lambda w: encryption(w) | {"column": "email"},
        ExportObject=kmip_object,
        EncryptWithObject=lambda w: kmip_object(w) | {"mode": "CIPHER_MODE_CBC", "data": DATA, "iv": DATA},
        DecryptWithObject=lambda w: kmip_object(w) | {"mode": "CIPHER_MODE_CBC", "data": DATA, "iv": DATA},
    )
    | rows("Events", ListSubscriptions=constant(**PAGE))
    | rows(
        "Instances",
        CreateInstance=lambda w: {"name": w.name()},
        GetInstance=constant(instance=TEAM),
        ListInstances=constant(**PAGE),
        ListInstanceSummaries=EMPTY,
        SetInstancePolicy=lambda w: instance(w) | {"policy": {"graceS": 30 * 86_400}},
        SetQuota=lambda w: instance(w) | {"keys": 100},
        DeleteInstance=instance,
        CloseInstance=instance,
        RetireInstance=instance,
        ReopenInstance=lambda w: after(w, "Instances/RetireInstance", instance(w)),
        CreateKeyRing=lambda w: {"name": w.name()},
        SetKeyRingDefaults=lambda w: ring(w) | {"defaults": {"algorithm": "ed25519"}},
        ListKeyRings=constant(**PAGE),
        DeleteKeyRing=ring,
        SetDeletionFloor=EMPTY,
        GetDeletionFloor=EMPTY,
    )
    | rows(
        "Keys",
        CreateKey=lambda w: {"alias": w.name()},
        ImportKey=lambda w: {"alias": w.name(), "algorithm": "aes-256-gcm", "plain": random(32)},
        ImportPublicKey=lambda w: {"alias": w.name(), "algorithm": "ed25519"} | public_key(w, "publicKey"),
        CheckKeyChanges=lambda w: kept(w) | {"actions": ["DisableKey"]},
        GetKey=kept,
        ListKeys=constant(**PAGE),
        ListUpcoming=constant(**PAGE),
        RotateKey=key,
        EnableKey=lambda w: key(w, "DisableKey"),
        DisableKey=key,
        UpdateKey=lambda w: key(w) | {"description": "new"},
        ConfigureKey=lambda w: key(w) | {"maxVersions": 500},
        SetVersionEnabled=lambda w: key(w, "RotateKey") | {"version": 1},
        DeleteKey=key,
        ReplaceKey=lambda w: key(w) | {"successor": key(w)["key"]},
        CancelDeletion=lambda w: key(w, "DeleteKey"),
        DeleteNow=lambda w: key(w, "DeleteKey"),
        RestoreKey=lambda w: key(w, "DeleteKey", "DeleteNow"),
        PurgeKey=lambda w: key(w, "DeleteKey", "DeleteNow"),
        AddAlias=lambda w: key(w) | {"alias": w.name()},
        RemoveAlias=lambda w: after(w, "Keys/AddAlias", key(w) | {"alias": w.name()}),
        SetKeyPolicy=lambda w: key(w) | {"rotateEveryS": 30 * 86_400},
        LockKeyExport=key,
        SetKeyExpiry=lambda w: key(w) | {"expiresAt": "2099-01-01T00:00:00Z"},
        SetVersionLimit=lambda w: key(w) | {"maxVersions": 500},
        SetCacheAge=lambda w: key(w) | {"maxCacheAgeS": 60},
        SetMessageFormat=lambda w: key(w) | {"messageFormat": 2},
        SetPublication=lambda w: key(w, algorithm="ed25519") | {"publishAheadS": 60},
        GetJwks=lambda w: kept(w, "ed25519"),
        DescribeKeyPair=lambda w: kept(w, "ed25519"),
        SetCertificate=lambda w: kept(w, "ed25519") | {"remove": True, "version": 1},
        TrimKey=trimmable,
        SyncKey=key,
        RegisterResource=lambda w: key(w) | {"resource": "bucket"},
        UnregisterResource=lambda w: after(w, "Keys/RegisterResource", key(w) | {"resource": "bucket"}),
        GetHistory=kept,
        GetUsage=kept,
        GetImpact=kept,
        GetErasure=purged,
        ListErasures=constant(**PAGE),
        CreateObject=constant(randomBytes=32),
        UpdateObject=lambda w: kmip_object(w) | {"addAttribute": {"name": f"x-{w.name()}", "text": w.name()}},
        LocateObjects=constant(attributes=[{"name": "Name", "text": "disk"}]),
        ImportObject=lambda w: {"identifier": w.name(), "object": {"material": random(32)}},
    )
    | rows("Manifests", ExportManifest=constant(instance=TEAM), DiffManifest=manifest, ApplyManifest=manifest)
    | rows(
        "Operator",
        Status=EMPTY,
        InviteMember=constant(node=2),
        InviteWitness=constant(node=9),
        RevokeCertificate=lambda _: {"sha256": random(32), "expiresAt": "2099-01-01T00:00:00Z"},
        ReadBackup=EMPTY,
        GetBackupSchedule=EMPTY,
        Diagnose=EMPTY,
        ListDeadlines=constant(**PAGE),
        ListDeletedObjects=constant(**PAGE),
        Reload=EMPTY,
        SetSite=constant(node=1, site="east"),
        PreferSite=EMPTY,
        RecordSiteDrill=constant(site="east"),
        EndOffsiteBackups=EMPTY,
    )
)

UNTIMED = {
    "it needs custodians, or ends the cluster's service": [
        "Init", "InitWithPlan", "SubmitShare", "Drill", "SubmitProof", "Rekey", "RotateWrappingKey", "EndRenewal",
        "StopRecovery", "Seal", "VoteAutoUnseal", "DisableAutoUnseal", "ReviewCeremony", "GetChallenge",
    ],
    "it needs another node, a restore, a clock jump or a place for backups": [
        "AddMember", "ChangeMember", "RecordDestroyedDisk", "AcceptTime", "ConfirmRestore", "ApplyLedger", "ClearClaim",
        "AcknowledgeDeletions", "ScheduleBackups", "PreviewBackupSchedule", "FindMembers",
    ],
    "it needs a mail server": ["AddSubscription", "RemoveSubscription", "TestSubscription"],
    "its cost is that of RSA": [
        "CreateImportParams", "GetImportParams", "DecryptAsymmetric",
    ],
    "only the benchmark calls it": ["Echo", "Count"],
    "watch_cost.py measures it": ["WatchKeys"],
}  # fmt: skip

PAGES: dict[str, Callable[[World], str]] = {
    "": lambda _: "",
    "keys": lambda _: "/keys",
    "keys/new": lambda _: "/keys/new",
    "keys/ID": lambda w: f"/keys/{kept(w)['key']}",
    "keys/ID/edit": lambda w: f"/keys/{kept(w)['key']}/edit",
    "selected-keys": lambda w: f"/selected-keys?do=disable&key={kept(w)['key']}",
    "approvals": lambda _: "/approvals",
    "approvals/ID": lambda w: f"/approvals/{open_request(w)['id']}",
    "passkeys": lambda _: "/passkeys",
    "instances": lambda _: "/instances",
    "instances/NAME": lambda _: f"/instances/{TEAM}",
    "new-instance": lambda _: "/new-instance",
    "access": lambda _: "/access",
    "access/roles": lambda _: "/access/roles",
    "access/tokens": lambda _: "/access/tokens",
    "access/principal": lambda _: "/access/principal?principal=colleague",
    "access/grant": lambda _: "/access/grant",
    "access/ask": lambda _: "/access/ask",
    "policies": lambda _: "/policies",
    "policies/edit": lambda _: f"/policies/edit?scope={SCOPE}",
    "audit": lambda _: "/audit",
    "erasures": lambda _: "/erasures",
    "cluster": lambda _: "/cluster",
}
