"""The CPU time of a command, compared with that of `bao`, or of age or OpenSSL for a large file."""

import os
import shlex
from collections.abc import Iterator
from functools import partial

from servers import SIZES, Row, Servers, Side, b64

SETUP = [
    "conclave key create files",
    "conclave key create cookies --algorithm hmac-sha256",
    "conclave encrypt files small --out small.enc",
    "conclave encrypt files large --out large.enc",
    "conclave sign p256 small --out small.sig",
    "conclave sign p256 large --out large.sig",
    "age-keygen --output identity",
    "age --encrypt --identity identity --output large.age large",
]
LIST = "bao list transit/keys"
# A command for which OpenBao has no equivalent is compared with a read or a list.
COMMANDS = {
    "encrypt files small": "bao write transit/encrypt/data plaintext=@small.base64",
    "decrypt small.enc": "bao write transit/decrypt/data ciphertext=@small.bao",
    "rewrap small.enc": "bao write transit/rewrap/data ciphertext=@small.bao",
    "sign p256 small": "bao write transit/sign/p256 input=@small.base64",
    "verify p256 small.sig small": "bao write transit/verify/p256 input=@small.base64 signature=@small.baosig",
    "mac cookies small": "bao write transit/hmac/data input=@small.base64",
    "random": "bao write transit/random bytes=32",
    "encrypt files large": "age --encrypt --identity identity large",
    "decrypt large.enc": "age --decrypt --identity identity large.age",
    "sign p256 large": "openssl dgst -sha256 large",
    "verify p256 large.sig large": "openssl dgst -sha256 large",
    "key show files": "bao read transit/keys/data",
    "key history files": "bao read transit/keys/data",
    "key list --limit 1000": LIST,
    "key list --limit 1000 --output json": LIST,
    "status": "bao status",
    "whoami": "bao token lookup",
    "role list": "bao policy list",
    "approval list": "bao policy list",
    "audit list": LIST,
    "manifest export --instance default": LIST,
    "manifest diff manifest.toml": LIST,
    "key rotate files": "bao write -force transit/keys/key-0/rotate",
}


def rows(servers: Servers) -> Iterator[Row]:
    def run(command: str, output: str = os.devnull) -> None:
        program, *arguments = shlex.split(command)
        servers.run(servers.program if program == "conclave" else program, *arguments, output=output)

    small = SIZES["64 B"]
    (servers.folder / "small").write_bytes(small)
    (servers.folder / "small.base64").write_text(b64(small))
    run("bao write -field=ciphertext transit/encrypt/data plaintext=@small.base64", "small.bao")
    run("bao write -field=signature transit/sign/p256 input=@small.base64", "small.baosig")
    (servers.folder / "large").write_bytes(os.urandom(70 << 20))
    for command in SETUP:
        run(command)
    run("conclave manifest export --instance default", "manifest.toml")

    for ours, baseline in COMMANDS.items():
        yield ours, Side(partial(run, f"conclave {ours}")), Side(partial(run, baseline))
