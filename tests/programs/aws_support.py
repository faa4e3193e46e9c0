"""Connects AWS's clients to a cluster."""

import configparser
import functools
import json
import os
import re

import boto3
from botocore.config import Config
from botocore.validate import ParamValidator
from vault_support import offline, start_conclave

ACCOUNT = "123456789012"
REGION = "us-east-1"
# In this process, too, no client may look for credentials elsewhere.
os.environ |= {
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_CONFIG_FILE": os.devnull,
    "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
}


class Aws:
    """A cluster behind a proxy, with an access key of the Administrator in the instance `ACCOUNT`."""

    def __init__(self, site, count=1):
        self.site, self.url, self.ca = site, start_conclave(site, count).url, str(site.directory / "pki/ca.pem")
        site.run("instance", "create", ACCOUNT)
        site.environment["CONCLAVE_INSTANCE"] = ACCOUNT
        self.principal, self.credentials = "admin", self.access_key("admin")

    def use_roles(self, key: str, *roles: str) -> None:
        """Continues as a new principal that has only these roles on a key."""
        self.principal = "-".join(roles).lower()
        self.site.principal(self.principal, f"key:{key.rpartition('/')[2]}", *roles)
        self.credentials = self.access_key(self.principal)

    def access_key(self, principal):
        self.site.run("access-key", "create", principal, "--out", f"{principal}.credentials")
        file = configparser.ConfigParser()
        file.read(self.site.directory / f"{principal}.credentials")
        return dict(file["default"])

    def client(self, service="kms", credentials=None, url=None):
        return connect(service, url or self.url, self.ca, credentials or self.credentials)

    def environment(self):
        return offline(self.site) | {
            "AWS_ENDPOINT_URL_KMS": self.url,
            "AWS_ENDPOINT_URL_STS": self.url,
            "AWS_CA_BUNDLE": self.ca,
            "AWS_SHARED_CREDENTIALS_FILE": str(self.site.directory / f"{self.principal}.credentials"),
            "AWS_REGION": REGION,
            "AWS_DEFAULT_REGION": REGION,
            "AWS_EC2_METADATA_DISABLED": "true",
        }

    def run(self, *command, **options):
        return self.site.execute(*command, env=self.environment(), **options).stdout


def connect(service, url, ca, credentials, region_name=REGION):
    """Returns a client that checks every response against botocore's model."""
    session = session_for(**credentials)
    client = session.client(service, region_name, endpoint_url=url, verify=ca, config=Config(proxies={}))
    if service == "kms":
        client.meta.events.register("after-call", check_response)
    return client


@functools.cache
def session_for(**credentials):
    """A session parses botocore's models once, which takes longer than most tests."""
    return boto3.Session(**credentials)


def check_response(http_response, model, parsed, **_):
    if "Error" in parsed:
        # AWS documents these for all operations, outside the model.
        common = (
            "AccessDenied ExpiredToken InvalidSignature Throttling UnrecognizedClient Validation UnsupportedOperation"
        )
        allowed = {shape.name for shape in model.error_shapes} | {f"{name}Exception" for name in common.split()}
        assert parsed["Error"]["Code"] in allowed, f"{model.name}: {parsed}"
    elif model.output_shape is None:
        assert http_response.content == b"{}"
    else:
        fields = {name: value for name, value in parsed.items() if name != "ResponseMetadata"}
        report = ParamValidator().validate(fields, model.output_shape)
        assert not report.has_errors(), report.generate_report()
        check_value(json.loads(http_response.content), fields, model.output_shape)


def check_value(raw, value, shape):
    """Checks what botocore does not: unknown fields, enumerations, maximums and patterns."""
    limits = shape.metadata
    if shape.type_name == "structure":
        assert raw.keys() == value.keys(), f"{shape.name}: {raw}"
        for name in raw:
            check_value(raw[name], value[name], shape.members[name])
    elif shape.type_name == "list":
        for items in zip(raw, value, strict=True):
            check_value(*items, shape.member)
    elif shape.type_name in ("string", "blob", "integer"):
        assert "max" not in limits or (value if isinstance(value, int) else len(value)) <= limits["max"], shape.name
        assert value in limits.get("enum", [value]), shape.name
        assert "pattern" not in limits or re.fullmatch(limits["pattern"], value), shape.name
