"""Runs pages under a signed approval policy of the cluster."""
