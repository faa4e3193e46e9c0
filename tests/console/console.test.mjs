// People at the console, in a real browser. `.ci/run console` runs it.
import assert from "node:assert/strict";
import { verify } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { after, afterEach, before, test } from "node:test";
import { checkAccessibility } from "./accessibility.mjs";
import { crawl, oneOfEachKind } from "./crawl.mjs";
import { checkLeavingEarly, checkLists } from "./lists.mjs";
import { logIn, startSingleSignOn } from "./provider.mjs";
import {
    admin, asks, change, cli, closeVisitors, confirm, faults, heading, here, isFullScale, nodes, person, pki, press, refused, run, said,
    signIn, start, stop, tls, tokenFile, until, use, visitor,
} from "./world.mjs";

const scripts = ["<script>alert(1)</script>", "\"><img src=x onerror=alert(2)>", "'-alert(3)-'", "{{7*7}}"];
/** The only address that the provider knows. */
const sso = `http://${nodes[2].local}`;
let mary, max, audrey, provider;

before(async () => {
    await start();
    const vault = ["--preset", "soft-delete", "--purge-floor", "0s", "--restore-cooldown", "0s"];
    cli("instance", "create", "vault", ...vault);
    mary = person("mary", [["Manager", "instance:default"], ["Manager", "instance:vault"]]);
    max = person("max", [["Manager", "instance:vault"], ["KeyPurge", "instance:vault"]]);
    audrey = person("audrey", [["Auditor", "cluster"]]);
    cli("policy", "set", "instance:vault", "--preset", "dual-delete", "--yes");
    provider = await startSingleSignOn(sso);
    cli("principal", "credential", "add", "mary", "--jwt-sub", "corp:mary-7");
});
afterEach(closeVisitors);
after(async () => {
    provider?.close();
    await stop();
});

/** Opens a key by its name. */
async function open(page, name, instance = "default") {
    await page.goto(`${here}/console/keys?instance=${instance}&search=${name}`);
    await press(page, name);
}

/** Does something dangerous to a key: the page asks for its full name. */
async function endanger(page, name, deed) {
    await press(page, `${deed}…`);
    await page.getByLabel(`Type ${name} to confirm`).fill("another one");
    await press(page, "Confirm");
    await refused(page, "The name does not match");
    await confirm(page, name);
}

/** Approves the request that is open, which cannot be undone. */
async function approve(page, name) {
    await page.getByLabel(`Type ${name} to confirm`).fill(name);
    await page.getByRole("button", { name: "Approve" }).click();
    await said(page, "Approved and executed.");
}

const auditRecords = (...filter) => cli("audit", "list", "--limit", "1000", ...filter).records;

// This test comes first, while the cluster has few keys and records to crawl.
test("for every role, each link works, each count equals its list, and viewing leaves no refusal", async () => {
    const finance = (...args) => cli("--instance", "finance", ...args);
    cli("instance", "create", "finance", "--preset", "scheduled");
    finance("key-ring", "create", "billing");
    finance("key", "create", "payroll", "--rotate-every", "90d");
    finance("key", "delete", "payroll", "--yes");
    finance("key", "create", "invoices", "--ring", "billing", "--algorithm", "ed25519");
    finance("key", "create", "receipts", "--ring", "billing");
    finance("key", "disable", "receipts", "--yes");
    finance("key", "create", "gone");
    finance("key", "delete", "gone", "--yes");
    finance("key", "delete-now", "gone", "--yes");
    cli("--instance", "vault", "key", "create", "asked");
    const asked = asks("--instance", "vault", "key", "delete", "asked", "--yes");

    const [ofKeys, inFinance] = ["Keys Approvals Policies Instances", ["--instance", "finance"]];
    const users = ["Viewer", "Encrypter", "Decrypter", "Rewrapper", "Signer", "Verifier", "Rotator", "Reader", "ReaderPlus", "Writer"];
    // The bindings of each viewer, the menu between Overview and Cluster, and whether a count links to a list.
    const viewers = {
        ...Object.fromEntries(users.map((role) => [role.toLowerCase(), [[[role, "cluster"]], ofKeys, true]])),
        manager: [[["Manager", "cluster"]], `${ofKeys} Access`, true],
        keypurge: [[["KeyPurge", "cluster"]], "Approvals Policies Erasures", false],
        auditor: [[["Auditor", "cluster"]], "Approvals Policies Instances Access Audit Erasures", false],
        operator: [[["Operator", "cluster"]], "Approvals Policies", false],
        administrator: [[["Administrator", "cluster"]], "Approvals Policies Instances Access Audit", false],
        "of-ring": [[["Manager", "ring:billing", ...inFinance]], ofKeys, false],
        "of-key": [[["Reader", "key:invoices", ...inFinance]], ofKeys, false],
        "lists-only": [[["Manager", "cluster", "--only", "ListKeys,DisableKey"]], "Keys Approvals Policies", false],
        "in-context": [[["Reader", "instance:finance", "--context", "tenant=a"]], ofKeys, true],
        mixed: [
            [["Auditor", "instance:finance"], ["Manager", "instance:default"], ["Writer", "ring:billing", ...inFinance]],
            `${ofKeys} Access Audit Erasures`,
            true,
        ],
        "no-role": [[], null, false],
    };
    const tokens = Object.entries(viewers).map(([name, [roles]]) => [name, person(name, roles)]);
    const from = new Date().toISOString();
    const page = await visitor();
    for (const [name, token] of tokens) {
        const [, menu, hasCounts] = viewers[name];
        await page.context().clearCookies();
        await signIn(page, token);
        const sections = await page.getByRole("navigation").getByRole("link").allTextContents();
        assert.equal(sections.join(" "), menu ? `Overview ${menu} Cluster` : "Overview Approvals", name);
        const overview = await page.locator("main").innerText();
        assert.doesNotMatch(overview, /No deletion, expiry or rotation is scheduled/, name);
        if (name === "viewer") assert.match(overview, /finance\/payroll will be destroyed on .* CES?T\.\s+in 3 days/);
        const { pages, withForms, counts, problems } = await crawl(page);
        assert.deepEqual(problems, [], name);
        assert.ok(pages.length >= sections.length, name);
        assert.equal(counts.some((it) => it > 0), hasCounts, name);
        // Everybody can ask for access and create a passkey.
        const changes = withForms.filter((it) => !/^\/console\/(access\/ask|passkeys)/.test(it));
        if (["viewer", "rewrapper", "auditor", "operator", "lists-only", "no-role"].includes(name)) assert.deepEqual(changes, [], name);
        for (const path of isFullScale ? oneOfEachKind(pages) : []) {
            await page.goto(`${here}${path}`);
            await checkAccessibility(page);
        }
    }
    // A page that the console does not offer shows that a refusal would have been found.
    assert.equal((await page.goto(`${here}/console/audit`)).status(), 403);
    const refusals = auditRecords("--since", from).filter((it) => it.reason);
    assert.deepEqual(refusals.map((it) => `${it.principal} ${it.action} ${it.source}`), ["no-role ListAudit 127.0.0.1"]);
    cli("approval", "withdraw", asked);
});

for (const javaScriptEnabled of [true, false]) {
    const how = javaScriptEnabled ? "with scripts" : "without scripts";
    const name = javaScriptEnabled ? "orders" : "bills";

    // The default scale tells one story with scripts and the other without.
    if (isFullScale || javaScriptEnabled) test(`NAVER's story, ${how}: a key is disabled, enabled, and deleted`, async () => {
        const page = await visitor({ javaScriptEnabled });
        await signIn(page, mary);
        await page.goto(`${here}/console/keys/new`);
        await page.getByLabel("Name").fill(name);
        await change(page, "Create key");
        await heading(page, `${name} Enabled`);
        use(name);
        // Nodes report uses every few seconds.
        await until(async () => {
            await open(page, name);
            await press(page, "Disable…");
            await heading(page, "Confirm the change");
            return page.getByRole("cell", { name: "admin" }).count();
        });
        await open(page, name);
        await endanger(page, `default/${name}`, "Disable");
        await heading(page, `${name} Disabled`);
        await change(page, "Enable");
        await heading(page, `${name} Enabled`);
        await endanger(page, `default/${name}`, "Request deletion");
        await heading(page, `${name} Pending deletion`);
        await change(page, "Cancel deletion");
        await heading(page, `${name} Disabled`);
        await endanger(page, `default/${name}`, "Request deletion");
        await endanger(page, `default/${name}`, "Delete immediately");
        await heading(page, `${name} Destroyed`);
    });

    if (isFullScale || !javaScriptEnabled) test(`Key Protect's story, ${how}: two managers delete, one restores, one purges`, async () => {
        cli("--instance", "vault", "key", "create", name);
        const [wants, agrees] = [await visitor({ javaScriptEnabled }), await visitor({ javaScriptEnabled })];
        await signIn(wants, mary);
        await signIn(agrees, max);
        await open(wants, name, "vault");
        await press(wants, "Request deletion…");
        await wants.getByText("Waits for approval").waitFor();
        await wants.getByLabel("Reason").fill("<i>moved</i> to CHG-7");
        await confirm(wants, `vault/${name}`);
        await said(wants, "Open. It needs 1 more approval");
        assert.equal(await wants.getByRole("button", { name: "Approve" }).count(), 0, "nobody agrees with themselves");
        await agrees.goto(`${here}/console`);
        await press(agrees, new RegExp(`^Delete .*${name}`));
        await agrees.getByText("<i>moved</i> to CHG-7").waitFor();
        await agrees.getByRole("heading", { name: "Key usage in the last 30 days" }).waitFor();
        await agrees.getByRole("heading", { name: "What cannot be undone" }).waitFor();
        await approve(agrees, `vault/${name}`);
        await open(wants, name, "vault&state=destroyed");
        await change(wants, "Restore");
        await heading(wants, `${name} Enabled`);
        assert.equal(await wants.getByRole("button", { name: "Purge…" }).count(), 0);
        asks("--instance", "vault", "key", "delete", name, "--yes");
        await agrees.goto(`${here}/console/approvals`);
        await press(agrees, new RegExp(`^Delete .*${name}`));
        await approve(agrees, `vault/${name}`);
        await open(agrees, name, "vault&state=destroyed");
        await endanger(agrees, `vault/${name}`, "Purge");
        await heading(agrees, "Erasure");
    });
}

test("a signing key is created, signs, verifies and shows its public key", async () => {
    const page = await visitor({ javaScriptEnabled: false });
    await signIn(page, mary);
    await page.goto(`${here}/console/keys/new`);
    await page.getByLabel("Name").fill("releases");
    await page.getByLabel("Algorithm").selectOption("ecdsa-p256");
    await change(page, "Create key");
    await press(page, "public key");
    await page.getByText(cli("key", "public-key", "releases").ssh).waitFor();
    const [download] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name: "PEM" }).click()]);
    const pem = readFileSync(await download.path());
    await open(page, "releases");
    await press(page, "Sign or verify…");
    const message = ` ${scripts[1]} `;
    await page.getByLabel("Message").fill(message);
    await page.getByRole("button", { name: "Sign", exact: true }).click();
    const signature = (await page.getByLabel("Signature").inputValue()).split(":").pop();
    assert.ok(verify("sha256", Buffer.from(message), pem, Buffer.from(signature, "base64url")));
    await press(page, "Verify");
    await said(page, "The signature is valid.");
    await page.getByLabel("Message").fill("another message");
    await press(page, "Verify");
    await page.getByRole("alert").filter({ hasText: "not valid" }).waitFor();
});

/** Returns a browser at the provider's login form. `change` may edit the authorization request. */
async function atProvider(change = () => {}) {
    const page = await visitor();
    await page.goto(`${sso}/console/keys`);
    const start = await page.getByRole("link", { name: "Continue with corp" }).getAttribute("href");
    const url = new URL((await page.request.get(`${sso}${start}`, { maxRedirects: 0 })).headers().location);
    change(url.searchParams);
    await page.goto(url.href);
    return page;
}

for (const javaScriptEnabled of [true, false]) {
    test(`single sign-on keeps the deep link, ${javaScriptEnabled ? "with" : "without"} scripts`, async () => {
        const page = await visitor({ javaScriptEnabled });
        const link = `${sso}/console/keys?search=demo&order=newest`;
        await page.goto(link);
        await page.getByLabel("Token").fill("wrong");
        await page.getByRole("button", { name: "Sign in" }).click();
        await page.getByRole("alert").waitFor();
        await press(page, "Continue with corp");
        await logIn(page, "mary-7");
        await page.waitForURL(link);
        await page.getByRole("banner").getByText("mary").waitFor();
        const ours = (await page.context().cookies(sso)).map((it) => it.name);
        assert.deepEqual(ours, ["conclave"]);
    });
}

test("single sign-on refuses a wrong state, nonce, challenge, redirect, browser or account", async () => {
    for (const [name, value, account, text] of [
        ["state", "another", "mary-7", "not started in this browser"],
        ["nonce", "another", "mary-7", "not started in this browser"],
        ["code_challenge", "A".repeat(43), "mary-7", "did not sign you in: invalid_grant"],
        ["ui_locales", "en", "", "did not sign you in: access_denied: <b>not assigned</b>"],
        ["ui_locales", "en", "stranger", /./],
    ]) {
        const page = await atProvider((query) => query.set(name, value));
        await logIn(page, account);
        await refused(page, text);
        assert.ok(!(await page.context().cookies(sso)).some((it) => it.name === "conclave"), name);
    }
    const elsewhere = await atProvider((query) => query.set("redirect_uri", `${here}/console/sso/callback`));
    await elsewhere.getByText("The provider refuses: invalid_redirect_uri").waitFor();

    const page = await atProvider();
    const [callback] = await Promise.all([page.waitForRequest(/sso\/callback/), logIn(page, "mary-7")]);
    await heading(page, "Keys");
    const other = await visitor();
    await other.goto(callback.url());
    await refused(other, "not started in this browser");
    await page.goto(`${sso}/console/sso?to=${encodeURIComponent("//127.0.0.2/")}`);
    await page.waitForURL(`${sso}/console`);
});

test("a key is edited with the keyboard alone, and keeps what others have changed meanwhile", async () => {
    cli("key", "create", "edited", "--label", "old=1", "--label", "kept=1");
    const page = await visitor();
    await signIn(page, mary);
    const tabTo = async (target) => {
        await target.waitFor();
        for (let tabs = 0; !(await target.evaluate((it) => it === document.activeElement)); tabs += 1) {
            assert.ok(tabs < 80, "not reachable with Tab");
            await page.keyboard.press("Tab");
        }
    };
    const activate = async (target) => { await tabTo(target); await page.keyboard.press("Enter"); };
    const confirmed = async (button, name) => {
        await activate(page.getByRole("button", { name: button }));
        if (name) await type({ [`Type ${name} to confirm`]: name });
        await activate(page.getByRole("button", { name: "Confirm" }));
        await heading(page, /^(edited|default\/edited|Aliases of)/);
        return cli("key", "show", "edited").key;
    };
    const type = async (fields) => {
        for (const [label, text] of Object.entries(fields)) {
            await tabTo(page.getByLabel(label, { exact: true }));
            await page.keyboard.press("Control+A");
            await page.keyboard.press("Delete");
            await page.keyboard.insertText(text);
        }
    };
    await open(page, "edited");
    await activate(page.getByRole("link", { name: "Edit…" }));
    const texts = { Description: scripts[1], Labels: `kept=1\nnew=</textarea>${scripts[0]}`, "Rotate every (days)": "30" };
    await type({ ...texts, "Expires (UTC)": "soon" });
    await activate(page.getByRole("button", { name: "Save" }));
    await refused(page, "Expiry:");
    for (const [label, text] of Object.entries(texts)) assert.equal(await page.getByLabel(label, { exact: true }).inputValue(), text);

    await type({ "Expires (UTC)": "2090-03-01" });
    cli("key", "update", "edited", "--label", "kept=2");
    const key = await confirmed("Save", "default/edited");
    assert.deepEqual([key.description, key.labels], [scripts[1], { kept: "2", new: `</textarea>${scripts[0]}` }]);
    assert.deepEqual([key.rotation.every_s, key.expires_at.slice(0, 16)], [30 * 86_400, "2090-03-01T00:00"]);
    await activate(page.getByRole("link", { name: "Edit…" }));
    await type({ "Expires (UTC)": "" });
    assert.equal((await confirmed("Save")).expires_at, null);

    await activate(page.getByRole("link", { name: "Aliases…" }));
    await type({ "New alias": "renamed" });
    assert.deepEqual((await confirmed("Add alias")).aliases, ["edited", "renamed"]);
    await page.goto(`${here}/console/keys/${key.id}/aliases`);
    assert.deepEqual((await confirmed("Remove renamed")).aliases, ["edited"]);
});

test("an instance, a key ring and keys of every kind are created, sorted and found", async () => {
    const page = await visitor();
    await signIn(page, admin);
    await page.goto(`${here}/console/instances`);
    await press(page, "New instance");
    await page.getByLabel("Name").fill("shop");
    await page.getByLabel("Deletion policy").selectOption("scheduled");
    await change(page, "Create instance");
    await page.getByText("this instance (scheduled)").waitFor();
    const sam = await visitor();
    sam.setDefaultTimeout(120_000);
    await signIn(sam, person("sam", [["Manager", "instance:shop"]]));
    await sam.goto(`${here}/console/instances/shop`);
    await sam.getByLabel("New key ring").fill("till");
    await change(sam, "Create key ring");
    await sam.goto(`${here}/console/keys/new?instance=shop`);
    const offered = await sam.locator("#algorithm option").evaluateAll((all) => all.map((it) => it.value));
    assert.ok(offered.length > 20);
    // The form is the same for all, so the default scale takes the first algorithm of each family.
    const isFirst = (name) => name === offered.find((it) => it.split("-")[0] === name.split("-")[0]);
    const algorithms = offered.filter((it) => isFullScale || isFirst(it));
    for (const algorithm of algorithms) {
        await sam.goto(`${here}/console/keys/new?instance=shop&ring=till`);
        await sam.getByLabel("Name").fill(algorithm);
        await sam.getByLabel("Description").fill(`Made for ${algorithm.toUpperCase()}.`);
        await sam.getByLabel("Algorithm").selectOption(algorithm);
        await change(sam, "Create key");
    }
    const access = sam.getByRole("region", { name: "Who has access" }).getByRole("rowheader");
    assert.deepEqual(await access.allTextContents(), ["principal:sam"]);
    cli("--instance", "shop", "key", "update", "ed25519", "--label", "team=Build");
    const shows = async (names) => sam.waitForFunction(
        (expected) => [...document.querySelectorAll("#found tbody th a")].map((it) => it.textContent).join() === expected,
        names.slice(0, 50).join(),
    );
    await sam.goto(`${here}/console/keys?instance=shop`);
    await sam.getByLabel("Order").selectOption("Newest first");
    await shows(algorithms.toReversed());
    await sam.getByLabel("Order").selectOption("By name");
    await shows(algorithms.toSorted());
    await sam.getByLabel("Description or label").fill("for rsa-2048.");
    await shows(["rsa-2048"]);
    await sam.getByLabel("Description or label").fill("team=build");
    await shows(["ed25519"]);
});

test("a text is encrypted and decrypted, and a purged key leads to its receipts", async () => {
    cli("--instance", "vault", "key", "create", "tried");
    const { id } = cli("--instance", "vault", "key", "show", "tried").key;
    const page = await visitor();
    await signIn(page, max);
    await open(page, "tried", "vault");
    await press(page, "Encrypt or decrypt…");
    const [text, button] = [`\n</textarea>${scripts[0]}\n`, (name) => page.getByRole("button", { name }).click()];
    await page.getByLabel("Plaintext").fill(text);
    await page.getByLabel("Associated data").fill("row 7");
    await button("Encrypt");
    await said(page, "Encrypted with version 1.");
    await page.getByLabel("Plaintext").fill("");
    await button("Decrypt");
    await said(page, "Decrypted with version 1.");
    assert.equal(await page.getByLabel("Plaintext").inputValue(), text);
    const ciphertext = await page.getByLabel("Ciphertext").inputValue();
    await page.getByLabel("Associated data").fill("row 8");
    await page.keyboard.press("Enter");
    await button("Decrypt");
    await page.getByRole("alert").waitFor();
    assert.equal(await page.getByLabel("Ciphertext").inputValue(), ciphertext, "Enter does not encrypt");

    await page.goto(`${here}/console/approvals/${asks("--instance", "vault", "key", "delete", "tried", "--yes")}`);
    await approve(page, "vault/tried");
    await open(page, "tried", "vault&state=destroyed");
    await press(page, "Purge…");
    await page.getByText(`Keep the key's ID, ${id}.`).waitFor();
    await confirm(page, "vault/tried");
    await page.goto(`${here}/console/keys/${id}`);
    await heading(page, "Erasure");
    await page.getByRole("rowheader", { name: "Node 1" }).waitFor();
    assert.match(await page.locator("main dl").innerText(), new RegExp(`vault\\s+Key name\\s+removed by the purge\\s+Key ID\\s+${id}`));
    await press(page, "Erasures");
    await page.getByLabel("Key ID").fill(id);
    await press(page, "Find receipt");
    await page.getByRole("rowheader", { name: "Node 3" }).waitFor();
    await checkAccessibility(page, "erasure");
});

const download = async (page, name) => {
    const [file] = await Promise.all([page.waitForEvent("download"), press(page, name)]);
    return file.path();
};

test("a security officer takes a principal from its creation to its end", async () => {
    const page = await visitor({ javaScriptEnabled: false });
    await signIn(page, admin);
    await page.goto(`${here}/console/access/new-principal`);
    await page.getByLabel("Name").fill("abel");
    await press(page, "Create…");
    await page.getByLabel("Your token").fill(admin);
    await confirm(page);
    await page.getByLabel("Email address").fill("abel@example.org");
    await change(page, "Save address");
    await page.getByLabel("Group", { exact: true }).fill("clerks");
    await change(page, "Add to group");
    const shown = () => cli("principal", "show", "abel").principal;
    assert.deepEqual((({ email, groups }) => [email, groups])(shown()), ["abel@example.org", ["clerks"]]);

    cli("token", "create", "abel", "--token-out", tokenFile("abel"));
    cli("principal", "credential", "add", "abel", "--jwt-sub", "corp:abel-1");
    await press(page, "Grant a role…");
    await page.getByLabel("Role").selectOption("Reader");
    const fields = { Scope: "ring:finance/billing", "Expires (UTC)": "2090-03-01", "Only these actions": "Encrypt, GetKey", "Encryption context": "tenant=a" };
    for (const [label, text] of Object.entries(fields)) await page.getByLabel(label).fill(text);
    await page.getByLabel("Allow no other pairs").check();
    await change(page, "Grant role");
    const row = (text) => page.getByRole("row").filter({ hasText: text });
    const expected = /until 2090-03-01 00:00:00 UTC\s+only Encrypt, GetKey\s+context tenant=a \(no other pairs\)\s+ring:finance\/billing/;
    assert.match(await row("Reader").innerText(), expected);

    await change(page, "Remove Reader");
    await page.getByText("No role is bound").waitFor();
    await change(page, /^Revoke .*corp:abel-1/);
    await change(page, "Revoke the token", "abel");
    await change(page, "Remove from clerks");
    await change(page, "Disable…");
    await heading(page, "abel Disabled");
    assert.deepEqual((({ disabled, groups, credentials }) => [disabled, groups, credentials])(shown()), [true, [], []]);
    await page.goto(`${here}/console/access`);
    const names = await page.locator("tbody th a").allTextContents();
    assert.deepEqual([names[0], names], ["abel", names.toSorted()]);
});

test("an approval policy is set, guards a final deletion, and is removed with approval", async () => {
    cli("instance", "create", "deeds", "--preset", "scheduled");
    const { id } = cli("--instance", "deeds", "key", "create", "old").key;
    cli("--instance", "deeds", "key", "delete", "old", "--yes");
    const [wants, agrees] = [await visitor(), await visitor()];
    await signIn(agrees, person("dora", [["Manager", "instance:deeds"]]));
    await signIn(wants, admin);
    await wants.goto(`${here}/console/policies`);
    await press(wants, "instance:deeds");
    await wants.getByLabel("Requires approval for").selectOption("The actions that I choose");
    await wants.getByText("Choose actions instead of a preset").click();
    for (const label of ["DeleteKey", "ExportKey", "Also cover the existing keys"]) await wants.getByLabel(label).check();
    await wants.getByLabel("Time to approve").fill("2");
    const securityKeys = wants.getByLabel("Require signatures from security keys");
    await securityKeys.check();
    await press(wants, "Set policy");
    await refused(wants, "eligible approvers: none");
    assert.ok(await securityKeys.isChecked());
    await securityKeys.uncheck();
    await change(wants, "Set policy", "deeds");
    const policy = () => cli("policy", "list", "instance:deeds").policies[0] ?? null;
    assert.deepEqual((({ operations, approvers, ttl_s }) => [operations, approvers, ttl_s])(policy()), [["DeleteKey", "ExportKey"], 2, 2 * 86_400]);

    await agrees.goto(`${here}/console/approvals/${asks("--instance", "deeds", "key", "delete-now", "old", "--yes")}`);
    await agrees.getByText("can never be decrypted again").waitFor();
    await agrees.getByText(`Keep the key's ID, ${id}.`).waitFor();
    await approve(agrees, "deeds/old");

    await press(wants, "Remove…");
    await wants.getByLabel("Reason").fill("CHG-9");
    await confirm(wants);
    await said(wants, "Open.");
    assert.notEqual(policy(), null);
    await agrees.goto(wants.url());
    await agrees.getByText("CHG-9").waitFor();
    await agrees.getByRole("button", { name: "Approve" }).click();
    await agrees.getByText("Approved and executed.").waitFor();
    assert.equal(policy(), null);
});

test("an Auditor downloads a receipt that the command line verifies", async () => {
    const page = await visitor();
    await signIn(page, audrey);
    await press(page, "Erasures");
    await page.getByRole("row").filter({ hasText: "in the instance finance" }).getByRole("link").click();
    // The nodes have been erasing this key since the first test.
    await heading(page, "Erasure");
    await until(async () => (await page.reload()) && (await page.getByText("Not every node has signed").count()) === 0);
    const [file, trust] = [await download(page, "Download receipt"), pki("node-keys")];
    writeFileSync(trust, run(["--token-file", tokenFile("audrey"), "-o", "table", "erasure", "list", "--node-keys"]));
    const id = new URL(page.url()).pathname.split("/").pop();
    assert.match(String(run(["erasure", "verify", file, "--trust", trust])), new RegExp(id));
    writeFileSync(pki("forged.json"), readFileSync(file, "utf8").replace(id, crypto.randomUUID()));
    assert.throws(() => run(["erasure", "verify", pki("forged.json"), "--trust", trust]), (error) => /does not match/.test(error.stdout));
});

test("an Auditor downloads a report that loads nothing and shows users' text as text", async () => {
    const reason = `--> ${scripts.join(" ")}`;
    cli("principal", "create", "reported");
    cli("role", "bind", "Reader", "--principal", "reported", "--scope", "instance:default", `--reason=${reason}`);
    const page = await visitor();
    await signIn(page, audrey);
    await page.goto(`${here}/console/audit`);
    await page.getByText("Report for an auditor").click();
    await page.getByLabel("Covers").selectOption("default");
    const html = readFileSync(await download(page, "Download report"), "utf8");

    const report = await visitor();
    await report.setContent(html);
    assert.match(await report.locator("h2").first().innerText(), /^Exceptions/);
    await report.locator("#grants").getByText(reason, { exact: true }).waitFor();
    assert.equal(await report.locator("script, link, [src]").count(), 0);
    assert.doesNotMatch(html, /finance/);
});

test("the audit filter takes what the list prints, and users' text stays text in the CSV export", async () => {
    person("@sum", [["Writer", "instance:finance"]]);
    cli("--token-file", tokenFile("@sum"), "--instance", "finance", "key", "create", "bonus");
    const page = await visitor();
    await signIn(page, audrey);
    await page.goto(`${here}/console/audit?key=bonus`);
    const time = await page.locator("tbody time").innerText();
    assert.match(time, /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC$/);
    const printed = { Key: await page.locator("tbody a").innerText(), Action: "Create key", "From (UTC)": time, "Until (UTC)": time };
    for (const [label, text] of Object.entries(printed)) await page.getByLabel(label, { exact: true }).fill(text);
    await press(page, "Show");
    await page.waitForURL(/finance%2Fbonus/);
    assert.equal(await page.locator("tbody tr").count(), 1);
    const [header, record, end] = readFileSync(await download(page, "Export as CSV"), "utf8").split("\r\n");
    const cells = (line) => line.slice(1, -1).split('","');
    assert.deepEqual([cells(header).slice(0, 4), cells(record).length, end], [["at", "principal", "action", "key"], cells(header).length, ""]);
    assert.deepEqual(cells(record).slice(1, 4), ["'@sum", "CreateKey", "finance/bonus"]);
});

test("a confirmation that is sent again makes no second change", async () => {
    const { id } = cli("key", "create", "again").key;
    const page = await visitor();
    await signIn(page, mary);
    await page.goto(`${here}/console/keys/${id}`);
    await press(page, "Rotate…");
    await heading(page, "Confirm the change");
    const pages = await page.locator("main form").evaluate((form) => {
        const submit = () => fetch(form.action, { method: "POST", body: new URLSearchParams(new FormData(form)) });
        return Promise.all([submit(), submit()]).then((all) => all.map((it) => [it.status, it.url]));
    });
    await confirm(page);

    assert.deepEqual(pages, [[200, page.url()], [200, page.url()]]);
    assert.equal(cli("key", "show", id).key.primary_version, 2);
});

test("a double tap on Sign in signs in, although the response is slow", async () => {
    const page = await visitor();
    await page.goto(`${here}/console/keys`);
    const network = await page.context().newCDPSession(page);
    await network.send("Network.enable");
    await network.send("Network.emulateNetworkConditions", { offline: false, latency: 400, downloadThroughput: -1, uploadThroughput: -1 });
    await page.getByLabel("Token").fill(mary);
    await page.getByRole("button", { name: "Sign in" }).evaluate((button) => {
        button.click();
        setTimeout(() => button.click(), 200);
    });
    await heading(page, "Keys");
});

test("a KMIP object shows its attributes as text, and the policy form warns of its client", async () => {
    const name = "<b>disk</b> 1";
    cli("instance", "create", "arrays");
    const { id } = cli("--instance", "arrays", "kmip", "create", name, "--ring", "default").key;
    const page = await visitor();
    await signIn(page, admin);
    await page.goto(`${here}/console/keys?instance=arrays`);
    await page.getByText(`KMIP object ${name}`).waitFor();
    await page.goto(`${here}/console/keys/${id}`);
    await page.getByText(`Name = ${name}`).waitFor();
    await page.goto(`${here}/console/policies`);
    await press(page, "instance:arrays");
    await page.getByText("their machines will not start").waitFor();
});

test("the cluster page says what the loss of each site would mean", async () => {
    person("site-operator", [["Operator", "cluster"]]);
    for (const [node, site] of [["1", "north"], ["2", "north"], ["3", "south"]]) {
        cli("--token-file", tokenFile("site-operator"), "operator", "members", "site", node, site);
    }
    const page = await visitor();
    await signIn(page, admin);
    await page.goto(`${here}/console/cluster`);
    const text = await page.getByRole("region", { name: "Sites" }).innerText();
    assert.match(text, /north\s+1, 2\s+The cluster loses data.*south\s+3\s+The service continues/s);
});

test("every kind of page can be read by everybody, in light, in the dark and on a phone", async () => {
    const description = scripts.join(" ");
    cli("key", "create", "hostile", "--description", description, "--label", `team=${scripts[1]}`);
    cli("key", "register", "hostile", `urn:${scripts[0]}`, "--description", description);
    const { id } = cli("key", "show", "hostile").key;
    cli("--instance", "vault", "key", "create", "waiting");
    const asked = asks("--instance", "vault", "key", "delete", "waiting", "--yes");
    cli("key", "create", "signer", "--algorithm", "ecdsa-p256");
    use("hostile");
    const pages = {
        sign: "/keys/signer/sign", "public-key": "/keys/signer/public-key",
        edit: `/keys/${id}/edit`, encrypt: `/keys/${id}/encrypt`, "new-instance": "/new-instance",
        overview: "", keys: "/keys", "no-keys": "/keys?search=nothing", "new-key": "/keys/new", key: `/keys/${id}`,
        aliases: `/keys/${id}/aliases`, approvals: "/approvals?state=any", ask: "/access/ask", passkeys: "/passkeys",
        approval: `/approvals/${asked}`, instances: "/instances", instance: "/instances/vault", access: "/access",
        audit: "/audit?who=mary", cluster: "/cluster", missing: "/nothing-here",
        "new-principal": "/access/new-principal", principal: "/access/principal?principal=mary", grant: "/access/grant",
        roles: "/access/roles?search=finance", tokens: "/access/tokens?skip=70",
        policies: "/policies", policy: "/policies/edit?scope=instance:vault",
    };
    const ofAuditor = { "auditor-overview": "", "auditor-key": `/keys/${id}`, erasures: "/erasures" };
    const page = await visitor();
    await page.goto(`${sso}/console`);
    await checkAccessibility(page, "sign-in");
    await signIn(page, mary);
    await open(page, "hostile");
    await page.getByLabel("even though resources are registered").check();
    await press(page, "Request deletion…");
    await heading(page, "Confirm the change");
    await checkAccessibility(page, "confirmation");
    for (const [token, paths] of [[admin, pages], [audrey, ofAuditor]]) {
        await page.context().clearCookies();
        await signIn(page, token);
        for (const [name, path] of Object.entries(paths)) {
            const response = await page.goto(`${here}/console${path}`);
            assert.equal(response.status(), name === "missing" ? 404 : 200, path);
            await checkAccessibility(page, name);
        }
    }
});

test("twenty rows of a list fit a window, and several keys are changed at once", checkLists);

test("a change of many keys finishes without its browser", checkLeavingEarly);

test("a certificate signs in, and its session works nowhere else", async () => {
    const origin = tls(1);
    const clientCertificates = [1, 2].map((node) => ({ origin: tls(node), certPath: pki("admin.pem"), keyPath: pki("admin.key") }));
    const page = await visitor({ clientCertificates, ignoreHTTPSErrors: true });
    await page.goto(`${origin}/console/keys`);
    await press(page, "Continue as admin");
    await page.getByRole("heading", { name: "Keys" }).waitFor();
    const [cookie] = await page.context().cookies();
    assert.deepEqual([cookie.name, cookie.httpOnly, cookie.secure, cookie.sameSite], ["__Host-conclave", true, true, "Strict"]);
    // Cookies are the same for all ports: it is good on another node, too.
    await page.goto(`${tls(2)}/console/keys`);
    await page.getByRole("heading", { name: "Keys" }).waitFor();
    assert.equal(await status(origin, "/console/keys", cookie), 401, "without the certificate");
});

/** How a node answers whoever shows a cookie, from another address if one is given. */
function status(origin, path, cookie, localAddress) {
    const options = { ca: readFileSync(pki("ca.pem")), localAddress, headers: { cookie: `${cookie.name}=${cookie.value}` } };
    return new Promise((resolve, reject) => {
        https.get(`${origin}${path}`, options, (answer) => resolve(answer.resume().statusCode)).on("error", reject);
    });
}

test("stolen and replayed cookies open nothing", async () => {
    const page = await visitor({ ignoreHTTPSErrors: true });
    await signIn(page, mary, tls(1));
    const [cookie] = await page.context().cookies();
    assert.equal(await status(tls(1), "/console/keys", cookie), 200);
    assert.equal(await status(tls(3), "/console/keys", cookie), 200, "it is good on every node");
    assert.equal(await status(tls(1), "/console/keys", cookie, "127.0.0.2"), 401, "from elsewhere");
    await press(page, "Sign out");
    await heading(page, "Sign in");
    assert.equal(await status(tls(2), "/console/keys", cookie), 401, "on any node, once she has signed out");
});

test("forms of another site, and of another person, change nothing", async () => {
    cli("key", "create", "target");
    const { id } = cli("key", "show", "target").key;
    const path = `/console/keys/${id}/disable`;
    const page = await visitor();
    await signIn(page, mary);
    await open(page, "target");
    await press(page, "Disable…");
    await heading(page, "Confirm the change");
    const fields = await page.locator("main form input").evaluateAll((all) => all.map((it) => [it.name, it.value]));
    const form = Object.fromEntries([...fields, ["typed", "default/target"]]);

    // The same fields from a page of another site.
    const inputs = Object.entries(form).map(([name, value]) => `<input name="${name}" value="${value}">`).join("");
    const evil = http.createServer((_, answer) => {
        answer.setHeader("content-type", "text/html");
        answer.end(`<form method="post" action="${here}${path}">${inputs}<button>Win</button></form>`);
    });
    await new Promise((ready) => evil.listen(0, "127.0.0.1", ready));
    const other = await page.context().newPage();
    await other.goto(`http://127.0.0.1:${evil.address().port}/`);
    await other.getByRole("button", { name: "Win" }).click();
    await other.getByText("was submitted from another site").waitFor();
    evil.close();

    // A form that was made for mary, sent by whoever has signed in since.
    const administrator = await visitor();
    await signIn(administrator, admin);
    await open(administrator, "target");
    await press(administrator, "Disable…");
    await administrator.locator("main form input[name=session]").evaluate((it, session) => { it.value = session; }, form.session);
    await confirm(administrator, "default/target");
    await administrator.getByRole("alert").filter({ hasText: "belongs to another session" }).waitFor();
    assert.equal(cli("key", "show", "target").key.state, "Enabled");
});

test("nothing was loaded from elsewhere, and no script of a stranger has run", () => assert.deepEqual(faults, []));
