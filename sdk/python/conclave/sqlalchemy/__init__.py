"""Encrypted, searchable columns for SQLAlchemy's ORM. See `conclave manual clients/encrypted-columns`."""

from importlib.util import find_spec

if find_spec("sqlalchemy") is None:
    raise ModuleNotFoundError("conclave.sqlalchemy needs SQLAlchemy: install conclave-kms with the extra [sqlalchemy]")

from ._attribute import EncryptedAttribute
from ._column import EncryptedBytes, EncryptedString
from ._storage import Ciphertext, UnsupportedOperationError

__all__ = ["Ciphertext", "EncryptedAttribute", "EncryptedBytes", "EncryptedString", "UnsupportedOperationError"]
