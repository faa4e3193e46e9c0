"""The checks behind `.ci/lint` and `.ci/api`."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
"""The root of the checkout."""
