"""Runs the commands of the manual. README.md describes the conventions."""
