// Prints how long each page takes in a browser: CONCLAVE=… CONCLAVE_DEV=… node tests/console/timings.mjs
import { admin, cli, here, person, signIn, start, stop, visitor } from "./world.mjs";

const LOADS = 5;
const { id } = cli("key", "create", `timed-${process.pid}`, "--description", "a rare description").key;
const paths = [
    "", "/keys", "/keys?search=timed", "/keys?search=nothing", "/keys?text=bench", "/keys?text=rare", "/keys?text=nothing",
    "/keys?state=disabled", "/keys?order=oldest", "/keys?order=newest", "/keys?order=name", "/keys?order=name&text=nothing",
    "/keys/new", `/keys/${id}`, `/keys/${id}/edit`, `/keys/${id}/encrypt`,
    "/approvals", "/instances", "/instances/default", "/policies", "/access", "/access/roles", "/access/tokens", "/audit", "/erasures", "/cluster",
];

await start();
const [administrator, auditor] = [await visitor(), await visitor()];
await signIn(administrator, admin);
await signIn(auditor, person(`auditor-${process.pid}`, [["Auditor", "cluster"]]));
console.log("response ms: median, slowest; loaded ms: median");
for (const path of paths) {
    const [page, loads] = [path === "/erasures" ? auditor : administrator, []];
    while (loads.length < LOADS) {
        const response = await page.goto(`${here}/console${path}`);
        if (!response.ok()) throw new Error(`${path}: status ${response.status()}`);
        loads.push(await page.evaluate("performance.getEntriesByType('navigation')[0].toJSON()"));
    }
    const sorted = (field) => loads.map((it) => Math.round(it[field])).sort((a, b) => a - b);
    const [responses, middle] = [sorted("responseEnd"), Math.floor(LOADS / 2)];
    console.log([responses[middle], responses.at(-1), sorted("loadEventStart")[middle], `/console${path}`].join("\t"));
}
await stop();
