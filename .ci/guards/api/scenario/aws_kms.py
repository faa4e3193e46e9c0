"""Steps for access keys. botocore's model fixes the AWS KMS API itself, and `tests/programs` checks that."""

from guards.api.session import Session
from guards.api.shapes import pick


def calls(s: Session) -> None:
    """Creates, lists and revokes an access key."""
    if not s.offers("access-key create"):
        return
    made = s.ok("access-key create admin --ttl 1d --out admin.credentials")
    s.ok("access-key list admin")
    s.ok("access-key revoke {id}", id=pick(made, "access_key.id"))
