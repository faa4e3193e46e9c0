"""An auditor's report, which later releases must confirm from the export alone."""

from .cluster import Cluster
from .contents import Contents
from .probe import Probe


def save(cluster: Cluster, contents: Contents, name: str) -> None:
    """Saves a page or JSON, depending on `name`. The export must follow."""
    cluster.by("audrey", f"audit report --out {name}")
    contents.file_probes.append(Probe(f"audit verify audit-export --report {name}"))
