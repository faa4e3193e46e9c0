// Uses Node's AWS SDK with no configuration in the code. `test_aws_node.py` runs this.

import assert from "node:assert/strict";
import { test } from "node:test";
import { DryRunOperationException, KMS } from "@aws-sdk/client-kms";

const kms = new KMS();
const Plaintext = new TextEncoder().encode("hello");

test("a new key encrypts and decrypts", async () => {
  const { KeyMetadata } = await kms.createKey({});
  assert.equal(KeyMetadata.Arn.split(":")[3], process.env.EXPECTED_REGION);
  const EncryptionContext = { tenant: "acme" };
  const { CiphertextBlob } = await kms.encrypt({ KeyId: KeyMetadata.Arn, Plaintext, EncryptionContext });
  assert.deepEqual((await kms.decrypt({ CiphertextBlob, EncryptionContext })).Plaintext, Plaintext);
});

test("errors have their types", async () => {
  await assert.rejects(kms.encrypt({ KeyId: "alias/demo", Plaintext, DryRun: true }), DryRunOperationException);
});
