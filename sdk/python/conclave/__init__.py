"""The Python client of Conclave, a distributed key management service."""

from . import errors, v1
from ._async_client import AsyncClient
from ._client import Client
from ._error import ConclaveError, ConfigurationError, UnreachableError
from ._local import AsyncLocalCipher, LocalCipher
from ._version import __version__

__all__ = [
    "AsyncClient",
    "AsyncLocalCipher",
    "Client",
    "ConclaveError",
    "ConfigurationError",
    "LocalCipher",
    "UnreachableError",
    "__version__",
    "errors",
    "v1",
]
