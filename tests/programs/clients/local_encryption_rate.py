"""Compares the Python SDK's local encryption with the AWS Encryption SDK and its data key cache, for 1 KiB.

Run it in the environment of `conclave dev`, with the alias of a key that allows caching. The AWS Encryption SDK gets a
master key in memory, so it makes no call at all, and its fastest algorithm suite, which has no signature.
"""

import os
import statistics
import sys
import time
from collections.abc import Callable

import aws_encryption_sdk as aws
from aws_encryption_sdk.identifiers import Algorithm, EncryptionKeyType, WrappingAlgorithm
from aws_encryption_sdk.internal.crypto.wrapping_keys import WrappingKey
from aws_encryption_sdk.key_providers.raw import RawMasterKey

import conclave

ROUNDS, PLAINTEXT = 5, os.urandom(1_024)


def per_second(work: Callable[[], object]) -> int:
    count, end = 0, time.monotonic() + 1
    while time.monotonic() < end:
        work()
        count += 1
    return count


def aws_encryption() -> Callable[[], object]:
    algorithm = WrappingAlgorithm.AES_256_GCM_IV12_TAG16_NO_PADDING
    key = WrappingKey(algorithm, os.urandom(32), EncryptionKeyType.SYMMETRIC)
    provider = RawMasterKey(provider_id="benchmark", key_id=b"benchmark", wrapping_key=key)
    cache = aws.CachingCryptoMaterialsManager(
        master_key_provider=provider, cache=aws.LocalCryptoMaterialsCache(10), max_age=600.0
    )
    client, suite = aws.EncryptionSDKClient(), Algorithm.AES_256_GCM_HKDF_SHA512_COMMIT_KEY
    return lambda: client.encrypt(source=PLAINTEXT, materials_manager=cache, algorithm=suite)


def main() -> None:
    local, baseline = conclave.Client().local(sys.argv[1]), aws_encryption()
    rounds = [(per_second(lambda: local.encrypt(PLAINTEXT)), per_second(baseline)) for _ in range(ROUNDS)]
    for ours, theirs in rounds:
        print(f"messages per second: Conclave {ours}, AWS Encryption SDK {theirs}")
    print(f"median ratio: {statistics.median(ours / theirs for ours, theirs in rounds):.1f}")


if __name__ == "__main__":
    main()
