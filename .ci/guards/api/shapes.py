"""The fields and types of JSON documents."""

from typing import Any

from guards.api.facts import Facts

TYPE_NAMES = {bool: "boolean", int: "integer", float: "float", str: "string", list: "array", dict: "object"}
# Fields that hold a constant which programs compare, such as `Enabled`. Their values are recorded too.
ENUMERATIONS = {"algorithm", "code", "origin", "preset", "reason", "role", "state", "unit"}
# Lists whose entries depend on timing, and the only values in them that every run shows.
VOLATILE = (".alarms[]", ".nodes[]", ".members[]")
STEADY_VALUES = {"leader", "follower", "voter"}
# Fields that are null or empty in some runs, so that only their presence is recorded.
SOMETIMES_EMPTY = (".erasure_pass", ".passes", ".usage_gaps", ".cache_holders_incomplete", ".members[].site")
CREDENTIAL_USES = tuple(
    f"{it}.last_used_at" for it in ("credentials[]", "token", "tokens[]", "access_key", "access_keys[]")
)


def describe(facts: Facts, subject: str, value: Any, path: str = "") -> None:
    """Notes the type of `value` and of everything in it. A null only proves that its field exists."""
    item = f"{subject} {path or '.'}"
    if path.endswith(SOMETIMES_EMPTY + CREDENTIAL_USES):
        value = None
    facts.add(item, *([] if value is None else [TYPE_NAMES[type(value)]]))
    if isinstance(value, dict):
        for name, member in value.items():
            describe(facts, subject, member, f"{path}.{name}")
    elif isinstance(value, list):
        for member in value:
            describe(facts, subject, member, f"{path or '.'}[]")
    elif isinstance(value, str) and value:
        is_enumeration = path.rpartition(".")[2] in ENUMERATIONS
        if is_enumeration and (value in STEADY_VALUES or not any(part in path for part in VOLATILE)):
            facts.includes(f"{item} values", [value])


def pick(document: Any, path: str) -> Any:
    """Returns the value at a dotted path such as `nodes.0.id`, or None. The comparison reports missing fields."""
    for step in path.split("."):
        if isinstance(document, list) and step.isdigit() and int(step) < len(document):
            document = document[int(step)]
        elif isinstance(document, dict):
            document = document.get(step)
        else:
            return None
    return document
