"""AWS's clients work unmodified, also across the death of the leader."""

import base64
import json
import sys
from pathlib import Path

import aws_encryption_sdk
import pytest
from aws_cryptographic_material_providers.mpl import AwsCryptographicMaterialProviders
from aws_cryptographic_material_providers.mpl.config import MaterialProvidersConfig
from aws_cryptographic_material_providers.mpl.models import CreateAwsKmsKeyringInput
from aws_support import ACCOUNT, REGION, Aws
from support import FULL, listens, read, wait
from tink.integration import awskms
from vault_support import kill_leader

TOFU = """
terraform {
  encryption {
    key_provider "aws_kms" "kms" {
      kms_key_id = "KEY"
      key_spec   = "AES_256"
      region     = "us-east-1"
    }
    method "aes_gcm" "kms" { keys = key_provider.aws_kms.kms }
    state { method = method.aes_gcm.kms }
  }
}
resource "terraform_data" "secret" { input = "hunter2" }
output "secret" { value = terraform_data.secret.output }
"""


def boto3(aws, arn):
    kms, context = aws.client(), {"table": "orders", "row": "7"}
    assert aws.client("sts").get_caller_identity()["Arn"] == f"arn:aws:iam::{ACCOUNT}:user/admin"
    blob = kms.encrypt(KeyId=arn, Plaintext=b"hello", EncryptionContext=context)["CiphertextBlob"]
    yield
    kms.rotate_key_on_demand(KeyId=arn)
    assert kms.decrypt(CiphertextBlob=blob, EncryptionContext=dict(reversed(context.items())))["Plaintext"] == b"hello"
    assert len(kms.list_key_rotations(KeyId=arn)["Rotations"]) == 1


def encryption_sdk(aws, arn):
    aws.use_roles(arn, "Encrypter", "Decrypter")
    providers, sdk = (
        AwsCryptographicMaterialProviders(MaterialProvidersConfig()),
        aws_encryption_sdk.EncryptionSDKClient(),
    )
    keyring = providers.create_aws_kms_keyring(CreateAwsKmsKeyringInput(kms_key_id=arn, kms_client=aws.client()))
    message, _ = sdk.encrypt(source=b"hello" * 9000, keyring=keyring, encryption_context={"purpose": "test"})
    yield
    assert sdk.decrypt(source=message, keyring=keyring)[0] == b"hello" * 9000


def sops(aws, arn):
    aws.use_roles(arn, "Encrypter", "Decrypter")
    (aws.site.directory / "secrets.yaml").write_text("password: hunter2\n")
    aws.run("sops", "encrypt", "--in-place", "--kms", arn, "--encryption-context", "a:b", "secrets.yaml")
    assert "hunter2" not in read(aws.site.directory / "secrets.yaml")
    yield
    assert aws.run("sops", "decrypt", "secrets.yaml") == "password: hunter2\n"


def tink(aws, arn):
    aws.use_roles(arn, "Encrypter", "Decrypter")
    aead = awskms.new_client(boto3_client=aws.client(), key_uri=f"aws-kms://{arn}").get_aead(f"aws-kms://{arn}")
    ciphertext = aead.encrypt(b"hello", b"row 7")
    yield
    assert aead.decrypt(ciphertext, b"row 7") == b"hello"


def aws_command(aws, arn):
    command = [Path(sys.executable).with_name("aws"), "kms"]
    aws.run(*command, "create-alias", "--alias-name", "alias/team/orders", "--target-key-id", arn)
    made = json.loads(aws.run(*command, "generate-data-key", "--key-id", "alias/team/orders", "--key-spec", "AES_256"))
    (aws.site.directory / "blob").write_bytes(base64.b64decode(made["CiphertextBlob"]))
    yield
    assert (
        json.loads(aws.run(*command, "decrypt", "--ciphertext-blob", "fileb://blob"))["Plaintext"] == made["Plaintext"]
    )


def cosign(aws, _):
    key = ["--key", f"awskms://{aws.url.removeprefix('https://')}/alias/release"]
    aws.run("cosign", "generate-key-pair", "--kms", key[1])
    aws.use_roles("release", "Signer", "Verifier")
    yield
    offline = ["--use-signing-config=false", "--tlog-upload=false"]
    aws.run("cosign", "sign-blob", "-y", *key, *offline, "--bundle", "b", "1.toml")
    aws.use_roles("release", "Verifier")
    for verifier in (key, ["--key", "cosign.pub"]):
        aws.run("cosign", "verify-blob", *verifier, "--insecure-ignore-tlog", "--bundle", "b", "1.toml")


def opentofu(aws, arn):
    aws.use_roles(arn, "Encrypter", "Decrypter")
    (aws.site.directory / "main.tf").write_text(TOFU.replace("KEY", arn))
    aws.run("tofu", "init")
    aws.run("tofu", "apply", "-auto-approve")
    assert "hunter2" not in read(aws.site.directory / "terraform.tfstate")
    yield
    assert aws.run("tofu", "output", "-raw", "secret") == "hunter2"


def mongodb(aws, arn):
    from pymongo import MongoClient
    from pymongo.encryption import Algorithm, ClientEncryption

    aws.use_roles(arn, "Encrypter", "Decrypter")
    site = aws.site
    (site.directory / "mongo").mkdir()
    site.spawn(
        "mongod", "mongod", "--dbpath", "mongo", "--bind_ip", site.host, "--nounixsocket", environment=aws.environment()
    )
    wait("MongoDB listens", lambda: listens(site.host, 27017))
    database = site.cleanup.enter_context(MongoClient(site.host))
    provider = dict(zip(("accessKeyId", "secretAccessKey"), aws.credentials.values(), strict=True))

    def connect():
        tls = {"aws": {"tlsCAFile": aws.ca}}
        return ClientEncryption({"aws": provider}, "vault.keys", database, database.codec_options, kms_tls_options=tls)

    key = connect().create_data_key("aws", {"region": REGION, "key": arn, "endpoint": aws.url.removeprefix("https://")})
    field = connect().encrypt("hunter2", Algorithm.AEAD_AES_256_CBC_HMAC_SHA_512_Random, key_id=key)
    yield
    assert connect().decrypt(field) == "hunter2"


@pytest.mark.parametrize(
    "client", [boto3, encryption_sdk, sops, tink, *([aws_command, cosign, opentofu, mongodb] if FULL else [])]
)
def test_a_client_works_across_the_death_of_the_leader(site, client):
    aws = Aws(site, 3)
    steps = client(aws, aws.client().create_key()["KeyMetadata"]["Arn"])
    next(steps)
    kill_leader(site)
    assert next(steps, "done") == "done"
