"""Self-tests of the guards. `.ci/lint` and `.ci/api` run them first."""
