// Reads one JSON object per line, with a token, the URL of its JWK set and its algorithm. Prints the subject or the error.
import { createInterface } from "node:readline";
import * as jose from "jose";
import * as jose5 from "jose-5";

// With this cooldown, an unknown `kid` does not refresh the set, so only its publication ahead can help.
const options = { cacheMaxAge: Number(process.argv[2]), cooldownDuration: 3_600_000, timeoutDuration: 60_000 };
const sets = {};
for await (const line of createInterface({ input: process.stdin })) {
  const { token, url, algorithm } = JSON.parse(line);
  // Version 6 has dropped secp256k1.
  const { createRemoteJWKSet, jwtVerify } = algorithm === "ES256K" ? jose5 : jose;
  const set = (sets[url + algorithm] ??= createRemoteJWKSet(new URL(url), options));
  console.log(await jwtVerify(token, set, { algorithms: [algorithm] }).then((it) => it.payload.sub, (error) => error.code));
}
