"""A pytest plugin that points moto's KMS tests at a cluster. `test_aws_moto.py` sets its variables."""

import configparser
import contextlib
import http.client
import json
import os
import ssl
import sys
import types
from pathlib import Path

import boto3
import pytest
from aws_support import ACCOUNT, connect

URL, CA, TOKEN = (os.environ[name] for name in ("KMS_URL", "KMS_CA", "KMS_TOKEN_FILE"))
FILE = configparser.ConfigParser()
FILE.read(os.environ["KMS_CREDENTIALS_FILE"])


def mock_aws(test=None):
    return test or contextlib.nullcontext()


def client(service, region_name):
    made = connect(service, URL, CA, dict(FILE["default"]), region_name)
    made.meta.events.register("provide-client-params.kms.CreateKey", drop_placeholder_policy)
    return made


def drop_placeholder_policy(params, **_):
    """Many tests pass "my policy" in passing. AWS refuses that, and the rest of such a test would never run."""
    if params.get("Policy", "").lower() == "my policy":
        del params["Policy"]


boto3.client = client
sys.modules["moto"] = types.SimpleNamespace(mock_aws=mock_aws)
sys.modules["moto.core"] = types.SimpleNamespace(DEFAULT_ACCOUNT_ID=ACCOUNT)


@pytest.fixture(autouse=True)
def empty_account():
    """Destroys the keys of the previous test."""
    connection = http.client.HTTPSConnection(
        URL.removeprefix("https://"), context=ssl.create_default_context(cafile=CA)
    )
    token = Path(TOKEN).read_text().strip()
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json", "X-Conclave-Instance": ACCOUNT}

    def call(name, **body):
        connection.request("POST", f"/conclave.v1.Keys/{name}", json.dumps(body), headers)
        response = connection.getresponse()
        assert response.status == 200, response.read()
        return json.load(response)

    for key in call("ListKeys", limit=1000).get("keys", []):
        if key["state"] != "KEY_STATE_PENDING_DELETION":
            call("DeleteKey", key=key["id"], freeAliases=True)
        call("DeleteNow", key=key["id"])
    connection.close()
