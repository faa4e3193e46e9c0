// The lists with many keys: 3,000 in three instances at full scale.
import assert from "node:assert/strict";
import { checkAccessibility } from "./accessibility.mjs";
import { call, cli, here, isFullScale, person, picture, press, signIn, until, visitor } from "./world.mjs";

const INSTANCES = ["retail", "wholesale", "treasury"];
const KEYS_PER_INSTANCE = isFullScale ? 1_000 : 8;
const CONCURRENT_CALLS = 8;
const WINDOW = { width: 1366, height: 900 };
const MIN_VISIBLE_ROWS = 20;

async function createKey(token, instance, alias) {
    const { status, body } = await call("Keys/CreateKey", token, instance, {
        alias,
        description: "Customer records, with their addresses and payment details",
        labels: { team: instance, environment: "production", "cost-centre": "4711" },
    });
    assert.equal(status, 200, body);
}

/** Fills one instance after the other, and returns the token of their Manager. */
async function createKeys() {
    for (const instance of INSTANCES) cli("instance", "create", instance);
    const token = person("lena", [["Auditor", "cluster"], ...INSTANCES.map((name) => ["Manager", `instance:${name}`])]);

    for (const instance of INSTANCES) {
        const aliases = Array.from({ length: KEYS_PER_INSTANCE }, (_, number) => `customer-${number}`);
        while (aliases.length > 0) {
            await Promise.all(aliases.splice(0, CONCURRENT_CALLS).map((alias) => createKey(token, instance, alias)));
        }
    }
    return token;
}

/** Checks that each row of the open list has one line, and returns how many rows are wholly in the window. */
async function visibleRows(page) {
    const rows = await page.locator("table:not(.compare) tbody tr").evaluateAll((all) => all.map((row) => {
        const { height, bottom, right } = row.getBoundingClientRect();
        const hasOneLine = height < 2 * parseFloat(getComputedStyle(row).lineHeight);
        return { text: row.innerText, hasOneLine, isVisible: bottom <= innerHeight && right <= innerWidth };
    }));
    assert.deepEqual(rows.filter((row) => !row.hasOneLine), [], page.url());
    return rows.filter((row) => row.isVisible).length;
}

export async function checkLists() {
    const page = await visitor({ viewport: WINDOW });
    await signIn(page, await createKeys());

    for (const path of ["access", "access/roles", "access/tokens", "policies", "instances"]) {
        await page.goto(`${here}/console/${path}`);
        assert.ok(await visibleRows(page) > 0, path);
    }
    for (const [name, path] of [["many-records", "audit"], ["many-keys", "keys?order=newest"]]) {
        await page.goto(`${here}/console/${path}`);
        await picture(page, name, { fullPage: false });
        const rows = await visibleRows(page);
        assert.ok(rows >= MIN_VISIBLE_ROWS, `${path} shows ${rows} rows`);
        if (isFullScale) await checkAccessibility(page);
        await page.setViewportSize(WINDOW);
    }
    await page.getByText(`of ${INSTANCES.length * KEYS_PER_INSTANCE} keys`).waitFor();
    assert.match(await page.locator("tbody th").first().innerText(), /^treasury\//);

    const row = page.locator("tbody tr").last();
    assert.ok(await row.getByText("created on").isHidden());
    await row.locator("summary").click();
    await row.getByText("created on").waitFor();

    const alias = `customer-${KEYS_PER_INSTANCE - 1}`;
    await page.getByLabel("Name or ID").fill(alias);
    await page.getByText("Showing 3 of 3 keys").waitFor();
    await page.getByLabel("Select all keys on this page").check();
    await page.getByLabel(`Select retail/${alias}`).uncheck();
    await page.getByText("2 selected").waitFor();
    await page.getByLabel("Name or ID").fill("customer-1");
    await page.getByText("includes 2 keys that this page does not show").waitFor();
    // Enter searches, and presses none of the buttons for the selection.
    await Promise.all([page.waitForEvent("load"), page.getByLabel("Name or ID").press("Enter")]);
    await page.getByText("2 selected").waitFor();
    await press(page, "Disable…");
    await page.getByLabel("Type 2 keys to confirm").fill("2 keys");
    await checkAccessibility(page, "selected-keys");
    await press(page, "Disable 2 keys");
    await page.getByText("Changed: 2 of 2.").waitFor();
    await checkAccessibility(page, "changed-keys");

    const states = () => INSTANCES.map((instance) => cli("--instance", instance, "key", "show", alias).key.state);
    assert.deepEqual(states(), ["Enabled", "Disabled", "Disabled"]);

    const plain = await visitor({ javaScriptEnabled: false, storageState: await page.context().storageState() });
    await plain.goto(`${here}/console/keys?search=${alias}`);
    for (const instance of ["retail", "treasury"]) await plain.getByLabel(`Select ${instance}/${alias}`).check();
    await press(plain, "Enable…");
    await plain.getByText(`retail/${alias}: its state is Enabled.`).waitFor();
    await press(plain, "Enable 1 key");
    await plain.getByText("Changed: 1 of 1.").waitFor();
    assert.deepEqual(states(), ["Enabled", "Disabled", "Enabled"]);
}

/** Closes the connection right after submitting a change of many keys, and then submits it twice more. */
export async function checkLeavingEarly() {
    const page = await visitor();
    await signIn(page, person("lars", [["Manager", "instance:retail"]]));
    await page.goto(`${here}/console/keys`);
    await page.getByLabel("Select all keys on this page").check();
    await press(page, "Disable…");
    const count = await page.locator("tbody tr").count();
    await page.getByLabel("to confirm").fill(`${count} keys`);

    const form = await page.locator("main form").evaluate((it) => String(new URLSearchParams(new FormData(it))));
    const submit = (waits) => page.evaluate(async ([body, waits]) => {
        const options = { method: "POST", body: new URLSearchParams(body), signal: AbortSignal.timeout(waits) };
        return fetch("/console/selected-keys", options).then((it) => it.text(), () => undefined);
    }, [form, waits]);
    const disabled = () => cli("--instance", "retail", "key", "list", "--state", "disabled").keys.length;
    // The first attempts end before the node has the form.
    for (let waits = 2; disabled() === 0; waits *= 2) await submit(waits);
    await until(() => disabled() === count);

    for (const text of await Promise.all([submit(60_000), submit(60_000)])) assert.ok(text.includes(`Changed: ${count} of ${count}.`));
}
