"""Example programs. They are not part of the wheel."""
