"""The Python SDK's operating-system code. These tests need no node, and run on Linux, macOS and Windows."""

import os
import re
import sys
import threading
from pathlib import Path

import pytest

import conclave
from conclave import _platform
from conclave._streams import replacing
from conclave._token_file import LockedTokenFile

EVERY_BYTE = bytes(range(256))


def assert_private(path):
    if sys.platform != "win32":
        assert path.stat().st_mode & 0o777 == 0o600
        return

    import ctypes

    text = ctypes.c_wchar_p()
    with _platform._security_of(path) as (descriptor, _):
        describe = ctypes.windll.advapi32.ConvertSecurityDescriptorToStringSecurityDescriptorW
        assert describe(descriptor, 1, _platform._OWNER | _platform._DACL, ctypes.byref(text), None)
    owner = re.match("O:(.*?)D:", text.value)[1]
    # Wine adds the system to every list.
    assert set(re.findall(r";([^;]+)\)", text.value)) - {"SY"} == {owner}


@pytest.fixture
def token_file(tmp_path):
    with _platform.create_private(tmp_path / "tökén") as file:
        file.write(b"old\n")
    return tmp_path / "tökén"


def test_an_output_file_is_private_and_keeps_every_byte(tmp_path):
    (tmp_path / "out").write_text("old")
    with replacing(tmp_path / "out") as file:
        file.write(EVERY_BYTE)

    assert (tmp_path / "out").read_bytes() == EVERY_BYTE
    assert_private(tmp_path / "out")
    assert os.listdir(tmp_path) == ["out"]


def test_a_failed_output_leaves_no_file(tmp_path):
    with pytest.raises(KeyError), replacing(tmp_path / "out"):
        raise KeyError

    assert os.listdir(tmp_path) == []


def test_a_private_file_is_never_an_existing_one(token_file):
    with pytest.raises(FileExistsError):
        _platform.create_private(token_file)


def test_a_token_file_stays_locked_readable_and_private_while_it_is_replaced(token_file):
    with LockedTokenFile(token_file, 0) as locked:
        assert not locked.pins_secret()
        locked.rehearse()
        locked.save_successor("new")
        assert _platform.is_file_of_same_owner(token_file.with_name(f".{token_file.name}.next"), token_file)
        locked.install_successor()

        assert token_file.read_bytes() == b"new\n"
        with pytest.raises(BlockingIOError):
            LockedTokenFile(token_file, 0)

    with LockedTokenFile(token_file, 0):
        assert_private(token_file)


def test_a_reader_does_not_make_a_replacement_fail(token_file):
    closing = threading.Timer(0.2, token_file.open("rb").close)
    closing.start()
    with replacing(token_file) as file:
        file.write(b"new")
    closing.join()

    assert token_file.read_bytes() == b"new"


def test_only_one_module_depends_on_the_system():
    calls = r"sys\.platform|import (fcntl|ctypes|select)\b|CLOCK_|mkstemp|os\.(open|replace|fsync|fch|register_at_fork)"
    sources = Path(conclave.__file__).parent.rglob("*.py")

    assert [path.name for path in sources if re.search(calls, path.read_text("utf-8"))] == ["_platform.py"]
