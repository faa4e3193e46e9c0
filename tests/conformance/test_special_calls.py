"""The SDKs agree on the calls that have their own rules for leaving a node."""

import re

import pytest
from schema import method_descriptor
from sdks import ROOT

from conclave import _calls


@pytest.mark.parametrize(("name", "go_name"), [("SLOW_CALLS", "slowCalls"), ("SECRET_ONLY_ONCE", "secretOnlyOnce")])
def test_the_sdks_list_the_same_calls(name, go_name):
    source = (ROOT / "crates/client/src/transport/retry.rs").read_text()
    in_rust = re.findall(r"rpc::(\w+)::PATH", re.search(rf"const {name}:[^=]+=([^;]+);", source)[1])

    assert {method_descriptor(method).name for method in getattr(_calls, name)} == set(in_rust)

    source = (ROOT / "sdk/go/internal/transport/retry.go").read_text()
    in_go = re.findall(r'"(.+?)"', re.search(rf"var {go_name} = ([^}}]+)", source)[1])
    assert set(getattr(_calls, name)) == set(in_go)
