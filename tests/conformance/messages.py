"""What the cases of local encryption share."""

TEXT = b"attack at dawn"


def keys_of_both_formats(site, **options):
    return {number: site.key(message_format=number, **options) for number in (1, 2)}


def ciphers_of(clients, keys, **options):
    """Returns a cipher for each client and each message format that its SDK caches. `keys` has a key by format."""
    return [
        client.local(key, **options)
        for client in clients
        for number, key in keys.items()
        if number != 1 or client.sdk.has("format_1")
    ]


def encrypts_from_cache(cipher, aad=b""):
    """Encrypts a message, and returns whether that has needed no call."""
    misses = cipher.client.cache_stats().misses
    cipher.encrypt(TEXT, aad)
    return cipher.client.cache_stats().misses == misses


def format_of(message):
    assert message.startswith(b"CNCB"), message
    return message[4]


def branch_key_of(message):
    """Returns the bytes that name the branch key: the wrapped key in format 1, or the key ID and the version."""
    return message[5:91] if format_of(message) == 1 else message[5:25]


def salt_of(message):
    return message[5 + len(branch_key_of(message)) :][:32]


def version_of(message):
    return int.from_bytes(message[27:31] if format_of(message) == 1 else message[21:25])


def decrypt_with_cli(site, message, *options):
    return site.run("decrypt", *options, input=message, text=False).stdout
