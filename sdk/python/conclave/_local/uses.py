"""What a client asks branch keys for, and the uses that a node confirms or withdraws."""

from dataclasses import dataclass, field
from typing import NamedTuple

from .. import v1

ENCRYPT = v1.BranchKeyPurpose.ENCRYPT
UNWRAP = v1.BranchKeyPurpose.UNWRAP
DERIVE = v1.BranchKeyPurpose.DERIVE
# What fits into one `WatchKeys` request.
MAX_STREAM_USES = 1_000
MAX_STREAM_ASSOCIATED_BYTES = 256 * 1_024


class KeyRequest(NamedTuple):
    """A hashable `v1.BranchKeyRequest`, by which the cache finds a branch key."""

    key: str
    context: bytes
    associated_data: bytes
    purpose: v1.BranchKeyPurpose
    wrapped_key: bytes = b""


@dataclass(slots=True)
class Confirmation:
    """The time of the latest check. All uses of a stream share one, so that one assignment extends them all."""

    at: float


@dataclass(eq=False, slots=True, repr=False)
class WatchedUse:
    """A use that the cluster confirms or withdraws, for all branch keys that share it."""

    item: v1.CachedUse
    json: str
    group: "WatchGroup"
    created: float
    confirmation: Confirmation
    age_s: int
    is_confirmed: bool = False
    """False while the use may predate a change by this client."""
    requests: set[KeyRequest] = field(default_factory=set)
    """What the cache serves under this use. It is empty once the use has ended."""

    def has_expired(self, moment: float) -> bool:
        return moment >= self.confirmation.at + self.age_s


class WatchGroup:
    """The uses of one stream."""

    def __init__(self) -> None:
        self.uses: set[WatchedUse] = set()
        self.has_new_use = False
        self._associated_bytes = 0

    def has_room(self, item: v1.CachedUse) -> bool:
        fits = self._associated_bytes + len(item.associated_data) <= MAX_STREAM_ASSOCIATED_BYTES
        return fits and len(self.uses) < MAX_STREAM_USES

    def add(self, use: WatchedUse) -> None:
        self.uses.add(use)
        self._associated_bytes += len(use.item.associated_data)
        self.has_new_use = True

    def remove(self, use: WatchedUse) -> None:
        self.uses.remove(use)
        self._associated_bytes -= len(use.item.associated_data)
