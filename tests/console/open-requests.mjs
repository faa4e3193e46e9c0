// Prints how long pages take with 100 open requests and with 10,000: CONCLAVE=… CONCLAVE_DEV=… node tests/console/open-requests.mjs
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { call, cli, here, nodes, person, signIn, start, stop, visitor } from "./world.mjs";

const [LOADS, REQUESTERS] = [41, 100];

const approver = person("approver", [["Manager", "instance:default"]]);
const requesters = Array.from({ length: REQUESTERS }, (_, number) => person(`requester-${number}`, [["Manager", "instance:default"]]));
cli("policy", "set", "instance:default", "--preset", "dual-delete", "--existing-keys", "--yes");

let rounds = 0;
/** Each requester asks for one deletion in each round. */
async function askUntil(count) {
    for (; rounds * REQUESTERS < count; rounds += 1) {
        await Promise.all(requesters.map(async (token, number) => {
            const key = `key-${rounds}-${number}`;
            await call("Keys/CreateKey", token, "default", { alias: key });
            assert.match((await call("Keys/DeleteKey", token, "default", { key })).body, /approv/i);
        }));
    }
}

/** Returns the CPU time of all nodes, in hundredths of a second. */
const cpuTicks = () => nodes
    .flatMap(({ pid }) => readFileSync(`/proc/${pid}/stat`, "utf8").split(" ").slice(13, 15))
    .reduce((sum, ticks) => sum + Number(ticks), 0);

/** New requests cause work in the background, which shares the cores with the pages. */
async function untilIdle() {
    for (;;) {
        const before = cpuTicks();
        await pause(2_000);
        if (cpuTicks() - before < 20) return;
    }
}

await start();
const page = await visitor();
await signIn(page, approver);

/** Returns the median time of each page, as a multiple of that of a page without requests. The machine's speed varies. */
async function measure() {
    await untilIdle();
    await page.goto(`${here}/console/approvals`);
    const request = await page.locator("#live a").first().getAttribute("href");
    const paths = {
        overview: "/console",
        "for you": "/console/approvals",
        open: "/console/approvals?state=open",
        rejected: "/console/approvals?state=rejected",
        void: "/console/approvals?state=void",
        "no match": "/console/approvals?state=any&requester=approver",
        request,
        key: `/console/keys/${cli("key", "show", "key-0-0").key.id}`,
    };
    return page.evaluate(async ([paths, loads]) => {
        const time = async (path) => {
            const [began, response] = [performance.now(), await fetch(path)];
            if (!response.ok) throw new Error(`${path}: status ${response.status}`);
            await response.text();
            return performance.now() - began;
        };
        const medians = {};
        for (const [name, path] of Object.entries(paths)) {
            const costs = [];
            while (costs.length < loads) costs.push((await time(path)) / (await time("/console/passkeys")));
            medians[name] = costs.sort((a, b) => a - b)[Math.floor(loads / 2)];
        }
        return medians;
    }, [paths, LOADS]);
}

await askUntil(100);
const few = await measure();
await askUntil(10_000);
const many = await measure();
console.log("with 100\twith 10,000\tratio");
for (const name of Object.keys(few)) console.log([few[name], many[name], many[name] / few[name]].map((it) => it.toFixed(1)).join("\t"), name);
await stop();
