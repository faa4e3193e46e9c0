"""The Python client of Conclave, a distributed key management service."""

from . import errors, v1
from ._async_client import AsyncClient
from ._client import Client
from ._error import ConclaveError, ConfigurationError, UnreachableError
from ._local.async_cipher import AsyncLocalCipher
from ._local.cache import CacheStats
from ._local.cipher import LocalCipher
from ._local.ciphertext import CiphertextInfo, inspect
from ._local.records import Record, Reencrypted
from ._version import __version__

__all__ = [
    "AsyncClient",
    "AsyncLocalCipher",
    "CacheStats",
    "CiphertextInfo",
    "Client",
    "ConclaveError",
    "ConfigurationError",
    "LocalCipher",
    "Record",
    "Reencrypted",
    "UnreachableError",
    "__version__",
    "errors",
    "inspect",
    "v1",
]
