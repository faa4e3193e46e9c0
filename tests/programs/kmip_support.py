"""A KMIP client that never retries, and checks the form of every response. It takes only the numbers from PyKMIP."""

import enum
import socket
import ssl
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest
from kmip.core import enums
from kmip.core.enums import Tags

PORT = 5696
STRUCTURE, INTEGER, LONG, BIG, ENUMERATION, BOOLEAN, TEXT, BYTES, DATE, INTERVAL = range(1, 11)
FORMATS = {INTEGER: ">i", LONG: ">q", ENUMERATION: ">I", BOOLEAN: ">Q", DATE: ">q", INTERVAL: ">I"}
# The last tag of KMIP 1.0, 1.1 and so on, and the attributes that came after 1.0.
LAST_TAGS = [Tags.PASSWORD, Tags.X_509_CERTIFICATE_SUBJECT, Tags.ATTESTATION_CAPABLE_INDICATOR]
LAST_TAGS += [Tags.CAPABILITY_INFORMATION, Tags.REPLACE_EXISTING]
LATER_ATTRIBUTES = {"Alternative Name": 2, "Original Creation Date": 2, "Description": 4, "Extractable": 4}
LATER_ATTRIBUTES |= dict.fromkeys(["Key Format Type", "Secret Data Type", "Opaque Data Type"], 99)
RECORD_BYTES = 16384
AES, SYMMETRIC = enums.CryptographicAlgorithm.AES, enums.ObjectType.SYMMETRIC_KEY


def field(tag, value):
    """Encodes a field. A list is a structure of encoded fields, and a pair is a type and a value."""
    if isinstance(value, enum.Enum):
        value = (ENUMERATION, value.value)
    elif not isinstance(value, tuple):
        value = ({list: STRUCTURE, int: INTEGER, bool: BOOLEAN, str: TEXT, bytes: BYTES}[type(value)], value)
    kind, value = value
    if kind in FORMATS:
        value = struct.pack(FORMATS[kind], value)
    elif kind in (STRUCTURE, TEXT):
        value = b"".join(value) if kind == STRUCTURE else value.encode()
    return struct.pack(">II", Tags[tag.upper()].value << 8 | kind, len(value)) + value + bytes(-len(value) % 8)


def fields(**named):
    return [field(tag, value) for tag, value in named.items()]


class Structure:
    def __init__(self, data, minor):
        self.data, self.fields, at = data, [], 0
        while at < len(data):
            head, length = struct.unpack_from(">II", data, at)
            tag, kind, value = Tags(head >> 8), head & 0xFF, data[at + 8 : at + 8 + length]
            assert tag.value <= LAST_TAGS[minor].value, f"{tag} is newer than 1.{minor}"
            if kind in FORMATS:
                [value] = struct.unpack(FORMATS[kind], value)
            elif kind in (STRUCTURE, TEXT):
                value = Structure(value, minor) if kind == STRUCTURE else value.decode()
            assert tag != Tags.ATTRIBUTE_NAME or LATER_ATTRIBUTES.get(value, 0) <= minor, value
            self.fields.append((tag.name.lower(), value))
            at += 8 + length + -length % 8
        self.tags = [tag for tag, _ in self.fields]

    def all(self, tag):
        return [value for name, value in self.fields if name == tag]

    def __getitem__(self, path):
        for tag in path.split("."):
            [self] = self.all(tag)
        return self


class Refused(Exception):
    """Its text is the result reason and the message."""


def attribute(name, value, **index):
    return field("attribute", fields(attribute_name=name, **index, attribute_value=value))


def named(name, **index):
    return attribute("Name", fields(name_value=name, name_type=(ENUMERATION, 1)), **index)


def aes(bits=256, mask=12):
    described = {"Algorithm": AES, "Length": bits, "Usage Mask": mask}
    return [attribute(f"Cryptographic {name}", value) for name, value in described.items()]


def version(minor, major=1):
    return field("protocol_version", fields(protocol_version_major=major, protocol_version_minor=minor))


def request(items, minor=4, major=1, **header):
    """Encodes a batch. An item is the name of an operation, followed by the fields of its payload."""
    parts = [field("request_header", [version(minor, major), *fields(**header, batch_count=len(items))])]
    for number, (operation, *payload) in enumerate(items):
        numbered = {"unique_batch_item_id": bytes([number])} if len(items) > 1 else {}
        item = fields(operation=enums.Operation[operation.upper()], **numbered, request_payload=payload)
        parts.append(field("batch_item", item))
    return field("request_message", parts)


def creation(*attributes):
    return "create", *fields(object_type=SYMMETRIC, template_attribute=[*aes(), *attributes])


def key_registration(key, *attributes):
    block = fields(key_format_type=enums.KeyFormatType.RAW, key_value=fields(key_material=key))
    block += fields(cryptographic_algorithm=AES, cryptographic_length=8 * len(key))
    template = [*aes(8 * len(key)), *attributes]
    return "register", *fields(
        object_type=SYMMETRIC, template_attribute=template, symmetric_key=fields(key_block=block)
    )


def secret_registration(secret, *attributes):
    block = fields(key_format_type=enums.KeyFormatType.OPAQUE, key_value=fields(key_material=secret))
    data = fields(secret_data_type=enums.SecretDataType.PASSWORD, key_block=block)
    kind = enums.ObjectType.SECRET_DATA
    return "register", *fields(object_type=kind, template_attribute=list(attributes), secret_data=data)


def payload_of(result):
    if result["result_status"]:
        raise Refused(f"{enums.ResultReason(result['result_reason']).name}: {result['result_message']}")
    assert result.tags[-2:] == ["result_status", "response_payload"]
    return result["response_payload"]


def material_of(payload):
    assert payload.tags[:2] == ["object_type", "unique_identifier"] and len(payload.tags) == 3
    value = payload.fields[2][1]["key_block.key_value"]
    assert value.tags == ["key_material"]
    return value["key_material"]


def start(site, count=1, settings="", extra=""):
    """Starts a cluster that serves KMIP, and enrolls the client `db`."""
    site.configure(count, extra)
    for node in site.nodes:
        with open(site.directory / f"{node}.toml", "a") as config:
            config.write(f'[kmip]\nlisten = "{site.ip(node)}:{PORT}"\n{settings}\n')
    site.start()
    site.init()
    site.unseal_all()
    site.run("kmip", "enroll", "db")


def tls_context(site, name="db", ca="pki/ca.pem", newest=ssl.TLSVersion.TLSv1_3):
    context = ssl.create_default_context(cafile=site.directory / ca)
    context.maximum_version = newest
    if name:
        context.load_cert_chain(site.directory / name / "client.pem", site.directory / name / "client.key")
    return context


class Client:
    """One connection, with the certificate in the directory `name`."""

    def __init__(self, site, name="db", minor=4, node=1, context=None, address=None, **tls):
        address = address or (site.ip(node), PORT)
        plain = socket.create_connection(address, timeout=60)
        context = context or tls_context(site, name, **tls)
        self.socket = site.cleanup.enter_context(context.wrap_socket(plain, server_hostname=address[0]))
        self.minor, self.header = minor, {}

    def exchange(self, message):
        self.socket.sendall(message)
        # OpenSSL returns at most one record for each read.
        data = self.socket.recv(1 << 16)
        if not data:
            raise ConnectionError("the server has closed the connection")
        length = 8 + int.from_bytes(data[4:8], "big")
        assert len(data) == min(length, RECORD_BYTES), "the response takes more TLS records than it needs"
        while len(data) < length:
            data += (more := self.socket.recv(1 << 16))
            assert more
        return data

    def send(self, message, major=1):
        """Returns the items of the response."""
        response = Structure(self.exchange(message), self.minor)["response_message"]
        header, results = response["response_header"], response.all("batch_item")
        assert header.tags == ["protocol_version", "time_stamp", "batch_count"]
        assert header.data.startswith(version(self.minor, major)) and header["batch_count"] == len(results)
        return results

    def batch(self, *items, **header):
        results = self.send(request(items, self.minor, **self.header, **header))
        for number, (result, item) in enumerate(zip(results, items, strict=False)):
            if result.all("result_reason") != [enums.ResultReason.INVALID_MESSAGE.value]:
                assert result["operation"] == enums.Operation[item[0].upper()].value
                assert result.all("unique_batch_item_id") == [bytes([number])] * (len(items) > 1)
        return results

    def call(self, *item, **more):
        [result] = self.batch((*item, *fields(**more)))
        return payload_of(result)

    def on(self, uid, operation, *payload, **more):
        result = self.call(operation, field("unique_identifier", uid), *payload, **more)
        assert result["unique_identifier"] == uid
        return result

    def new(self, item, activate=False):
        result = self.call(*item)
        assert result.tags == ["object_type"] * (item[0] == "create") + ["unique_identifier"]
        if activate:
            self.on(result["unique_identifier"], "activate")
        return result["unique_identifier"]

    def get(self, uid, **more):
        return material_of(self.on(uid, "get", **more))

    def values(self, uid, *names):
        result = self.on(uid, "get_attributes", *(field("attribute_name", it) for it in names))
        return [it["attribute_value"] for it in result.all("attribute")]

    def state(self, uid):
        return enums.State(*self.values(uid, "State")).name

    def locate(self, *attributes, **paging):
        result = self.call("locate", *fields(**paging), *attributes)
        assert set(result.tags) <= {"unique_identifier"}
        return result.all("unique_identifier")

    def revoke(self, uid, reason="CESSATION_OF_OPERATION", **message):
        code = enums.RevocationReasonCode[reason]
        self.on(uid, "revoke", revocation_reason=fields(revocation_reason_code=code, **message))

    def cipher(self, uid, operation, data, mode="GCM", padding="NONE", **more):
        parameters = fields(block_cipher_mode=enums.BlockCipherMode[mode], padding_method=enums.PaddingMethod[padding])
        return self.on(uid, operation, cryptographic_parameters=parameters, data=data, **more)


def refuses(pattern, call, *arguments, **more):
    """Returns the text of the refusal, which must match `pattern`."""
    with pytest.raises(Refused, match=pattern) as raised:
        call(*arguments, **more)
    return str(raised.value)


def create_many(site, leader, count):
    """Creates the objects "disk 0", "disk 1" and so on. The count is a multiple of 100."""

    def create(first):
        with Client(site, node=leader).socket as connection:
            connection.sendall(request([creation(named(f"disk {it}")) for it in range(first, first + 100)]))
            connection.recv(1 << 16)

    with ThreadPoolExecutor(32) as pool:
        list(pool.map(create, range(0, count, 100)))
