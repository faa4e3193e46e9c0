"""The commands that a reader treats differently under a policy. Each run prints those that it meets."""

import re
from dataclasses import dataclass


@dataclass(frozen=True)
class SpecialCase:
    """Applies to the commands in which `pattern` is found."""

    pattern: str = ""
    reason: str = ""
    # How many changes the command makes, and so how many approvals it may need.
    changes: int = 1
    # Run the command again after an approval, whatever the error says.
    repeats: bool = False
    # A command that the protocol requires before this one.
    first_step: str = ""
    # The program makes one call, so the approval completes its job.
    is_one_call: bool = False
    # The page shows how the requester signs.
    page_signs: bool = False
    # A command that names the request, if the protocol has no way to.
    named_by: str = ""


TWO_STEPS = "Key Protect refuses a deletion until setKeyForDeletion is called, as its error says"
SILENT_DESTROY = "KMIP's Destroy succeeds at once, so the approvers find its request in their list"
OPEN_DELETIONS = """conclave approval list --state open -o json |
    jq -r '.requests[] | select(.command == "DeleteKey") | "approval approve " + .id'"""

SPECIAL_CASES = [
    SpecialCase(r"^sh narrow\.sh", "the script says to run it again after an approval", repeats=True),
    SpecialCase(
        r"^kp keys/billing -X DELETE",
        TWO_STEPS,
        first_step="kp keys/billing/actions/setKeyForDeletion -X POST --fail",
        is_one_call=True,
    ),
    SpecialCase(r"^node manage\.mjs delete", TWO_STEPS, first_step="node manage.mjs authorize $id"),
    SpecialCase(r"key delete (deeds|treasury/bonds)", "the page collects all signatures itself", page_signs=True),
    SpecialCase(
        r"^tofu -chdir=(aws|vault) (apply|destroy)",
        "Terraform is run again after an approval, and changes up to three resources",
        changes=3,
        repeats=True,
    ),
    SpecialCase(r"python3 (mistake|destroy)\.py", SILENT_DESTROY, named_by=OPEN_DELETIONS),
    SpecialCase(r"check_barbican\.py", SILENT_DESTROY, changes=6, named_by=OPEN_DELETIONS),
]


def find(command: str) -> SpecialCase:
    return next((case for case in SPECIAL_CASES if re.search(case.pattern, command)), SpecialCase())
