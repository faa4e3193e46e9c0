#!/usr/bin/python3
"""An age plugin that stands in for a hardware token. Install a copy as `age-plugin-NAME`.

Its identity contains the private P-256 key. It decrypts for `age1tag1…` and `age1NAME1…`, and asks for a PIN each time.
`--generate` prints an identity, with both recipients in comments.
"""

import base64
import contextlib
import hmac
import sys

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

NAME = sys.argv[0].rpartition("age-plugin-")[2]
PIN = "271828"
OWN_STANZA = "test-token"
CURVE = ec.SECP256R1()
ALPHABET = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
GENERATORS = (0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)
COLUMNS = 64


def to_bech32(prefix: str, data: bytes) -> str:
    bits = "".join(f"{byte:08b}" for byte in data)
    groups = [int(bits[at : at + 5].ljust(5, "0"), 2) for at in range(0, len(bits), 5)]

    checksum = 1
    for value in [*(ord(c) >> 5 for c in prefix), 0, *(ord(c) & 31 for c in prefix), *groups, *bytes(6)]:
        overflow, checksum = divmod(checksum << 5 | value, 1 << 30)
        for bit, generator in enumerate(GENERATORS):
            checksum ^= generator * (overflow >> bit & 1)

    groups += [(checksum ^ 1) >> shift & 31 for shift in range(25, -1, -5)]
    return f"{prefix}1" + "".join(ALPHABET[group] for group in groups)


def from_bech32(text: str) -> bytes:
    bits = "".join(f"{ALPHABET.index(c):05b}" for c in text.lower().rpartition("1")[2][:-6])
    return bytes(int(bits[at : at + 8], 2) for at in range(0, len(bits) - 7, 8))


def encode(data: bytes) -> str:
    return base64.b64encode(data).decode().rstrip("=")


def decode(text: str) -> bytes:
    return base64.b64decode(text + "=" * (-len(text) % 4))


def point(key: ec.EllipticCurvePublicKey) -> bytes:
    return key.public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)


def hpke(shared: bytes, both_points: bytes, stanza: str) -> tuple[ChaCha20Poly1305, bytes]:
    """Returns the cipher and the nonce of RFC 9180's base mode, with P-256, SHA-256 and ChaCha20-Poly1305."""
    kem = b"HPKE-v1KEM\x00\x10"
    suite = b"HPKE-v1HPKE\x00\x10\x00\x01\x00\x03"

    def extract(salt: bytes, labeled: bytes) -> bytes:
        return hmac.digest(salt, labeled, "sha256")

    def expand(key: bytes, labeled: bytes, length: int) -> bytes:
        return extract(key, length.to_bytes(2) + labeled + b"\x01")[:length]

    shared = expand(extract(b"", kem + b"eae_prk" + shared), kem + b"shared_secret" + both_points, 32)
    info = f"age-encryption.org/{stanza}".encode()
    context = b"\x00" + extract(b"", suite + b"psk_id_hash") + extract(b"", suite + b"info_hash" + info)
    secret = extract(shared, suite + b"secret")
    key = expand(secret, suite + b"key" + context, 32)
    return ChaCha20Poly1305(key), expand(secret, suite + b"base_nonce" + context, 12)


def receive() -> tuple[list[str], bytes]:
    words = input().split()[1:]
    lines = [input()]
    while len(lines[-1]) == COLUMNS:
        lines.append(input())
    return words, decode("".join(lines))


def request(command: str, body: bytes) -> tuple[list[str], bytes]:
    """The body must fit into one line."""
    print(f"-> {command}\n{encode(body)}", flush=True)
    return receive()


def wrap(commands: dict) -> None:
    [([recipient], _)] = commands["add-recipient"]
    [(_, file_key)] = commands["wrap-file-key"]
    public = ec.EllipticCurvePublicKey.from_encoded_point(CURVE, from_bech32(recipient))

    ephemeral = ec.generate_private_key(CURVE)
    sent = point(ephemeral.public_key())
    cipher, nonce = hpke(ephemeral.exchange(ec.ECDH(), public), sent + point(public), OWN_STANZA)
    request(f"recipient-stanza 0 {OWN_STANZA} {encode(sent)}", cipher.encrypt(nonce, file_key, None))


def unwrap(commands: dict) -> None:
    [([identity], _)] = commands["add-identity"]
    key = ec.derive_private_key(int.from_bytes(from_bech32(identity)), CURVE)

    for [_, stanza, *arguments], body in commands["recipient-stanza"]:
        if stanza in (OWN_STANZA, "p256tagv2"):
            ephemeral = ec.EllipticCurvePublicKey.from_encoded_point(CURVE, decode(arguments[-1]))
            cipher, nonce = hpke(key.exchange(ec.ECDH(), ephemeral), point(ephemeral) + point(key.public_key()), stanza)
            with contextlib.suppress(InvalidTag):
                release(cipher.decrypt(nonce, body, None))


def release(file_key: bytes) -> None:
    pin = request("request-secret", b"PIN of the token:")[1]
    question = f"confirm {encode(b'Retry')} {encode(b'Skip')}"
    if not pin and request(question, b"No PIN.")[0] == ["ok", "yes"]:
        release(file_key)
    elif pin == PIN.encode():
        request("msg", b"Touch the token")
        request("file-key 0", file_key)
    else:
        request("error identity 0", b"wrong PIN")


def generate(name: str) -> tuple[str, str, str]:
    """Returns an identity, its recipient, and its tagged recipient."""
    key = ec.generate_private_key(CURVE)
    public = key.public_key().public_bytes(Encoding.X962, PublicFormat.CompressedPoint)
    identity = to_bech32(f"age-plugin-{name}-", key.private_numbers().private_value.to_bytes(32)).upper()
    return identity, to_bech32(f"age1{name}", public), to_bech32("age1tag", public)


def main() -> None:
    if sys.argv[1] == "--generate":
        print("# Recipient: {1}\n# Tagged: {2}\n{0}".format(*generate(NAME)))
        return

    commands = {}
    for [command, *arguments], body in iter(receive, (["done"], b"")):
        commands.setdefault(command, []).append((arguments, body))
    {"--age-plugin=recipient-v1": wrap, "--age-plugin=identity-v1": unwrap}[sys.argv[1]](commands)
    print("-> done\n", flush=True)


if __name__ == "__main__":
    main()
