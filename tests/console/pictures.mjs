// Makes the pictures of docs/guide/console.md: CONCLAVE=… CONCLAVE_DEV=… PICTURES=docs/pictures node tests/console/pictures.mjs
import { asks, cli, here, person, picture, press, signIn, start, stop, until, use, visitor } from "./world.mjs";

const WIDTH = 1366;

cli("key", "create", "orders", "--description", "Orders of the web shop", "--rotate-every", "90d");
cli("key", "create", "payments", "--description", "Card data", "--rotate-every", "30d");
cli("key", "create", "newsletter");
cli("key", "create", "invoices-2019", "--expires", "2099-01-01T00:00:00Z");
cli("key", "delete", "invoices-2019", "--yes");
cli("key", "disable", "newsletter", "--yes");
for (let count = 0; count < 9; count += 1) use("orders");
cli("key", "rotate", "orders");
const rita = person("rita", [["Manager", "instance:default"], ["Auditor", "cluster"]]);
cli("policy", "set", "instance:default", "--preset", "dual-delete", "--existing-keys", "--yes");
cli("key", "create", "old-backups");
asks("key", "delete", "old-backups", "--yes");

/** A picture without an end of the menu in it. */
async function show(name) {
    await page.setViewportSize({ width: WIDTH, height: 560 });
    const height = await page.evaluate("document.querySelector('main').scrollHeight");
    await page.setViewportSize({ width: WIDTH, height });
    await picture(page, name);
}

await start();
const page = await visitor({ viewport: { width: WIDTH, height: 640 }, deviceScaleFactor: 1 });
await signIn(page, rita);
await show("overview");
// Nodes report uses every few seconds.
await until(async () => {
    await page.goto(`${here}/console/keys?search=orders`);
    await press(page, "orders");
    await press(page, "Disable…");
    await page.getByLabel("Type default/orders to confirm").waitFor();
    return page.getByRole("cell", { name: "admin" }).count();
});
await show("disable");
await stop();
