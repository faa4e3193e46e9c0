"""Moves ciphertexts to the primary version of their key without decrypting them here."""

from typing import NamedTuple

from .. import v1
from .._error import ConclaveError
from ..errors import InvalidArgumentError
from . import batches
from .ciphertext import FORMAT_1, MARKER_BYTES, PREFIX_1_BYTES, Ciphertext
from .key_source import KeySource
from .records import Chunk, Row, at_record


class Envelope(NamedTuple):
    """The part of a row that a node rewraps. The messages of one branch key share it."""

    ciphertext: bytes
    associated_data: bytes


def rewrap_chunk(source: KeySource, chunk: Chunk) -> list[bytes]:
    key_ids = {}
    for position, row in chunk.items():
        with at_record(position):
            key_ids[_envelope(row)] = row.ciphertext.info().key_id

    answers = source.names.try_many(key_ids, lambda named: _rewrap_envelopes(source, named))
    _verify_remembered(source, answers)

    rewrapped = []
    for position, row in chunk.items():
        with at_record(position):
            answer = answers[_envelope(row)]
            if isinstance(answer, ConclaveError):
                raise answer
            rewrapped.append(_replace_envelope(source, row.ciphertext, answer))
    return rewrapped


def _envelope(row: Row) -> Envelope:
    kind = row.ciphertext.layout.kind
    if kind == "remote":
        return Envelope(row.ciphertext.data, row.associated_data)
    if kind == "local-1":
        return Envelope(row.ciphertext.prefix[MARKER_BYTES:], row.associated_data)

    what = "a stream" if kind == "stream" else "a message of format 2"
    raise InvalidArgumentError(f"{what} has no wrapped key that can be replaced", {"next": "use local(key).reencrypt"})


def _rewrap_envelopes(source: KeySource, named: list[tuple[str, Envelope]]) -> list[v1.RewrapAnswer | ConclaveError]:
    items = [v1.RewrapRequest(key=name, context=source.context, **envelope._asdict()) for name, envelope in named]
    results = batches.send(items, lambda batch: source.crypto.batch_rewrap(items=batch).results)
    return [result.done or batches.error_of(result.refused) for result in results]


def _verify_remembered(source: KeySource, answers: dict[Envelope, v1.RewrapAnswer | ConclaveError]) -> None:
    """Forgets the earlier results that no longer decrypt. After a restore, a version can have other material."""
    remembered = source.cache().rewrapped
    key_ids = {}
    entries = {}
    for old, answer in answers.items():
        if isinstance(answer, v1.RewrapAnswer) and (earlier := remembered.get((old.ciphertext, answer.version))):
            envelope = Envelope(earlier, old.associated_data)
            key_ids[envelope] = answer.key_id
            entries[old.ciphertext, answer.version] = envelope

    results = source.names.try_many(key_ids, lambda named: _rewrap_envelopes(source, named))
    for entry, envelope in entries.items():
        if isinstance(results[envelope], ConclaveError):
            remembered.discard(entry)


def _replace_envelope(source: KeySource, old: Ciphertext, answer: v1.RewrapAnswer) -> bytes:
    if old.layout.kind == "remote":
        return answer.ciphertext

    # Every rewrap yields other bytes, but readers can share a branch key only among messages with the same bytes.
    if answer.from_version == answer.version:
        return old.data

    old_key = old.prefix[MARKER_BYTES:]
    wrapped_key = source.cache().rewrapped.setdefault((old_key, answer.version), answer.ciphertext)
    return FORMAT_1 + wrapped_key + old.data[PREFIX_1_BYTES:]
