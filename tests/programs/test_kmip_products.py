"""Replays the requests of products that the default run lacks, from their manuals, sources and bug reports."""

import itertools
import ssl

import pytest
from cryptography.hazmat.primitives import serialization
from kmip.core import enums
from kmip_support import (
    BIG,
    DATE,
    ENUMERATION,
    INTERVAL,
    LONG,
    SYMMETRIC,
    Client,
    aes,
    attribute,
    creation,
    field,
    fields,
    key_registration,
    material_of,
    named,
    payload_of,
    refuses,
    secret_registration,
    start,
    version,
)

KEY = bytes(range(32))
SYMMETRIC_KEYS = attribute("Object Type", SYMMETRIC)


def query(client):
    result = client.call("query", *(field("query_function", (ENUMERATION, it)) for it in (1, 2, 3)))
    assert result["vendor_identification"] == "Conclave" and len(result.all("object_type")) == 6
    assert len(result.all("operation")) == {0: 15, 1: 16, 4: 19}.get(client.minor, 18)


def retire(client, uid):
    refuses("PERMISSION_DENIED: the object was activated", client.on, uid, "destroy")
    client.revoke(uid)
    client.on(uid, "destroy")
    refuses("ITEM_NOT_FOUND", client.get, uid)


def vsphere(connect):
    client = connect(1)
    assert client.call("discover_versions").data == b"".join(map(version, (4, 3, 2, 1, 0)))
    query(client)
    uid = client.new(creation())
    custom = {"x-Vendor": "VMware, Inc.", "x-Product_Version": "8.0.3", "x-Component": "Virtual Machine"}
    additions = [("add_attribute", field("unique_identifier", uid), attribute(*it)) for it in custom.items()]
    assert [payload_of(it)["attribute.attribute_name"] for it in client.batch(*additions)] == list(custom)
    assert {uid, 256, *custom.values()} <= set(client.values(uid))
    assert len(client.get(uid)) == 32 and connect(1).get(uid) == client.get(uid)


def percona_mongodb(connect):
    uid = connect(0).new(key_registration(KEY), activate=True)
    assert connect(0).get(uid) == KEY and connect(0).state(uid) == "ACTIVE"


def percona_mysql(connect):
    """Its library changes the version between messages, and pages with a field of 1.3 under 1.0."""
    client, group = connect(4), attribute("Object Group", "server-1")
    keys = [client.new(key_registration(bytes([it]) * 32, named(f"INNODBKey-{it}"), group), True) for it in range(35)]
    password = client.new(secret_registration(b"hunter2", named("pw:1"), group), True)
    client.new(key_registration(KEY, attribute("Object Group", "server-2")))
    client.minor = 0
    pages = [client.locate(SYMMETRIC_KEYS, group, maximum_items=16, offset_items=it) for it in (0, 16, 32, 35)]
    assert list(map(len, pages)) == [16, 16, 3, 0] and sorted(itertools.chain(*pages)) == sorted(keys)
    assert client.get(keys[0]) == bytes(32) and client.get(password) == b"hunter2"
    assert client.values(keys[7], "Name")[0]["name_value"] == "INNODBKey-7"
    retire(client, password)


def pg_tde(connect):
    client = connect(0)
    for _ in range(2):
        assert client.locate(SYMMETRIC_KEYS, named("my key.1")) == []
        uid = connect(4).new(key_registration(KEY[:16], named("my key.1")))
        assert client.locate(SYMMETRIC_KEYS, named("my key.1")) == [uid] and client.get(uid) == KEY[:16]
        client.on(uid, "destroy")


def ceph_gateway(connect):
    uid, client = connect(2).new(key_registration(KEY, named("pykmip-bucket"))), connect(0)
    login = fields(credential_type=(ENUMERATION, 1), credential_value=fields(username="rgw", password="ignored"))
    client.header = {"maximum_response_size": 8192, "authentication": fields(credential=login)}
    assert client.locate(named("pykmip-bucket")) == [uid] and client.get(uid) == KEY


def ceph_csi(connect):
    client, cbc = connect(4), {"mode": "CBC", "padding": "PKCS5", "iv_counter_nonce": KEY[:16]}
    assert client.call("discover_versions", version(4)).data == version(4)
    uid = client.new(key_registration(KEY), True)
    sealed = client.cipher(uid, "encrypt", b"passphrase", **cbc)
    assert sealed.tags == ["unique_identifier", "data"] and client.get(uid) == KEY
    assert client.cipher(uid, "decrypt", sealed["data"], **cbc)["data"] == b"passphrase"


def scylladb(connect):
    client, namespace = connect(2), attribute("x-key-namespace", "shop")
    query(client)
    search = [*aes(), attribute("State", enums.State.ACTIVE), namespace]
    client.new(creation(attribute("x-key-namespace", "bank")), True)
    uid = client.new(creation(namespace))
    assert client.locate(*search) == []
    client.on(uid, "activate")
    assert client.locate(*search) == [uid]
    both = client.batch(*((it, field("unique_identifier", uid)) for it in ("get", "get_attributes")))
    key, attributes = map(payload_of, both)
    assert len(material_of(key)) == 32 and namespace in attributes.data


def synology(connect):
    client, policy = connect(2), attribute("Operation Policy Name", "public")
    query(client)
    assert client.locate(named("volume 1")) == []
    uid = client.new(secret_registration(b"key of the volume", named("a" * 128), policy), True)
    assert client.on(uid, "modify_attribute", named("volume 1")).data.endswith(named("volume 1"))
    assert client.locate(named("volume 1")) == [uid] and client.locate(named("a" * 128)) == []
    assert client.get(uid) == b"key of the volume" and client.values(uid, "Operation Policy Name") == ["public"]
    retire(client, uid)


def veeam(connect):
    client, form = connect(4), enums.KeyFormatType
    rsa = [
        attribute("Cryptographic Algorithm", enums.CryptographicAlgorithm.RSA),
        attribute("Cryptographic Length", 2048),
    ]
    made = client.call(
        "create_key_pair",
        common_template_attribute=rsa,
        private_key_template_attribute=[named("job"), attribute("Cryptographic Usage Mask", 8)],
        public_key_template_attribute=[named("job public"), attribute("Cryptographic Usage Mask", 4)],
    )
    private, public = made["private_key_unique_identifier"], made["public_key_unique_identifier"]
    for one, other in itertools.permutations([private, public]):
        client.on(one, "activate")
        assert client.values(one, "Link")[0]["linked_object_identifier"] == other
    link = fields(link_type=enums.LinkType.PUBLIC_KEY_LINK, linked_object_identifier=public)
    assert client.locate(named("job")) == client.locate(attribute("Link", link)) == [private]
    key, der = serialization.load_der_private_key(client.get(private), None), serialization.Encoding.DER
    pkcs1 = key.private_bytes(der, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption())
    assert key.key_size == 2048 and client.get(private, key_format_type=form.PKCS_1) == pkcs1
    assert client.get(public) == key.public_key().public_bytes(der, serialization.PublicFormat.PKCS1)
    info = key.public_key().public_bytes(der, serialization.PublicFormat.SubjectPublicKeyInfo)
    assert client.get(public, key_format_type=form.X_509) == info
    parts, it = client.get(private, key_format_type=form.TRANSPARENT_RSA_PRIVATE_KEY), key.private_numbers()
    expected = [it.public_numbers.n, it.d, it.public_numbers.e, it.p, it.q, it.dmp1, it.dmq1, it.iqmp]
    assert [int.from_bytes(value, "big", signed=True) for _, value in parts.fields] == expected
    refuses("KEY_FORMAT_TYPE_NOT_SUPPORTED", client.get, public, key_format_type=form.PKCS_8)


def netapp(connect):
    client = connect(0)
    values = ["VEK", "", "Größe <b>", -7, True, b"\0\xff", (LONG, 1 << 40), (BIG, bytes(7) + b"\1"), (DATE, 86400)]
    values += [(ENUMERATION, 0x80000001), (INTERVAL, 60), fields(username="inner"), *map(str, range(4))]
    custom = [attribute(f"x-NETAPP-{number}", it) for number, it in enumerate(values)]
    registered, _ = map(payload_of, client.batch(key_registration(KEY * 2, *custom), ("activate",)))
    uid, other = registered["unique_identifier"], client.new(key_registration(KEY, custom[0]))
    assert b"".join(custom) in client.on(uid, "get_attributes").data
    assert all(client.locate(it) == [uid] for it in custom[1:]) and client.locate(custom[0]) == [other, uid]
    assert client.locate(attribute("x-NETAPP-3", (LONG, -7))) == []
    assert material_of(payload_of(client.batch(("locate", *custom), ("get",))[1])) == KEY * 2
    # With two results, the placeholder is empty.
    refuses("ITEM_NOT_FOUND", payload_of, client.batch(("locate", *custom), ("locate", custom[0]), ("get",))[2])


@pytest.mark.generates_rsa_keys
def test_the_requests_of_each_product_succeed(site):
    start(site)
    for product in (
        vsphere,
        percona_mongodb,
        percona_mysql,
        pg_tde,
        ceph_gateway,
        ceph_csi,
        scylladb,
        synology,
        veeam,
        netapp,
    ):
        for tls in ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3:
            name = f"{product.__name__}-{tls.value}"
            site.run("kmip", "enroll", name)
            product(lambda minor, name=name, tls=tls: Client(site, name, minor, newest=tls))
