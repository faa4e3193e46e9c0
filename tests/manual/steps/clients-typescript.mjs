// Calls the example of docs/clients/typescript.md from concurrent loops while a fault occurs. No call may fail.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, renameSync } from "node:fs";

import { call } from "./kms.ts";

const LOOPS = 8;
const CALLS_PER_LOOP = 10;

const firstNode = Number(readFileSync("conclave-dev/node-1/pid", "utf8"));
const faults = {
  kill: () => process.kill(firstNode, "SIGKILL"),
  stop() {
    process.kill(firstNode, "SIGSTOP");
    process.on("exit", () => process.kill(firstNode, "SIGCONT"));
  },
};

// Returns how many attempts the call has taken.
async function encrypt() {
  let attempts = 0;
  await call((node, options) => {
    attempts++;
    return node.encrypt({ key: "demo", plaintext: Buffer.from("hello") }, options);
  });
  return attempts;
}

async function checkFailover(fault) {
  let calls = 0;
  let repeatedCalls = 0;

  async function loop() {
    for (let count = 0; count < CALLS_PER_LOOP; count++) {
      if ((await encrypt()) > 1) repeatedCalls++;
      // The other loops have calls in flight.
      if (++calls === LOOPS) fault();
    }
  }

  await Promise.all(Array.from({ length: LOOPS }, loop));
  assert(repeatedCalls > 0, "the fault has not met any call");
  assert(repeatedCalls < calls / 2, `${repeatedCalls} of ${calls} calls went to a node that had failed`);
}

async function checkNewToken() {
  const caller = JSON.parse(execFileSync("conclave", ["whoami", "-o", "json"]));
  execFileSync("conclave", ["--token-file", process.env.ADMIN_TOKEN_FILE, "token", "revoke", caller.token_id]);
  await assert.rejects(encrypt, /unauthenticated/);

  renameSync("next.token", process.env.CONCLAVE_TOKEN_FILE);
  await encrypt();
}

await encrypt();
await (process.argv[2] === "new-token" ? checkNewToken() : checkFailover(faults[process.argv[2]]));
// The connection to a stopped node would keep the process alive.
process.exit(0);
