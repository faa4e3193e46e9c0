"""Uses the parts of the Python SDK that depend on the operating system. `test_windows.py` checks the files."""

import asyncio
import sys
from pathlib import Path

import conclave


async def decrypt_asynchronously(ciphertext, message):
    async with conclave.AsyncClient() as client:
        return await client.decrypt(ciphertext), await client.local("demo").decrypt(message)


with conclave.Client() as client:
    message = client.local("demo").encrypt(b"attack at dawn")
    Path("field.enc").write_bytes(message)
    assert client.local("demo").decrypt(message) == b"attack at dawn"
    assert client.cache_stats().hits > 0

    client.encrypt_file("demo", "backup.tar", "backup.enc")
    client.decrypt_file("backup.enc", "restored.tar")

    client.renew_token_file()
    ciphertext = client.encrypt("demo", b"hello")

assert asyncio.run(decrypt_asynchronously(ciphertext, message)) == (b"hello", b"attack at dawn")
print(sys.platform)
