// People at the console, in a real browser. `.ci/run console` runs it.
import assert from "node:assert/strict";
import { verify } from "node:crypto";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { after, before, test } from "node:test";
import { admin, asks, cli, faults, here, person, picture, pki, press, signIn, start, stop, tls, use, visitor } from "./world.mjs";

const axe = readFileSync(new URL("./node_modules/axe-core/axe.min.js", import.meta.url), "utf8");
const scripts = ["<script>alert(1)</script>", "\"><img src=x onerror=alert(2)>", "'-alert(3)-'", "{{7*7}}"];
let mary, max;

before(async () => {
    await start();
    const vault = ["--preset", "soft-delete", "--purge-floor", "0s", "--restore-cooldown", "0s"];
    cli("instance", "create", "vault", ...vault);
    mary = person("mary", [["Manager", "instance:default"], ["Manager", "instance:vault"]]);
    max = person("max", [["Manager", "instance:vault"], ["KeyPurge", "instance:vault"]]);
    cli("policy", "set", "instance:vault", "--preset", "dual-delete", "--yes");
});
after(stop);

const state = (page, name) => page.getByRole("heading", { level: 1, name }).waitFor();
const said = (page, text) => page.getByRole("status").filter({ hasText: text }).waitFor();

/** Opens a key by its name. */
async function open(page, name, instance = "default") {
    await page.goto(`${here}/console/keys?instance=${instance}&search=${name}`);
    await press(page, name);
}

/** Does something dangerous: the page asks for the name of the key. */
async function confirm(page, name, deed) {
    await press(page, `${deed}…`);
    await page.getByLabel(`Type ${name} to confirm`).fill("another one");
    await press(page, deed);
    await page.getByRole("alert").filter({ hasText: "The name does not match" }).waitFor();
    await page.getByLabel(`Type ${name} to confirm`).fill(name);
    await press(page, deed);
}

for (const javaScriptEnabled of [true, false]) {
    const how = javaScriptEnabled ? "with scripts" : "without scripts";
    const name = javaScriptEnabled ? "orders" : "bills";

    test(`NAVER's story, ${how}: a key is disabled, enabled, and deleted`, async () => {
        const page = await visitor({ javaScriptEnabled });
        await signIn(page, mary);
        await page.goto(`${here}/console/keys/new`);
        await page.getByLabel("Name").fill(name);
        await press(page, "Create key");
        await said(page, "The key was created.");
        use(name);
        // Nodes report uses every few seconds.
        const used = () => page.getByRole("cell", { name: "admin" }).count();
        for (let tries = 0; tries < 100 && !(await used()); tries += 1) {
            await page.waitForTimeout(200);
            await open(page, name);
            await press(page, "Disable…");
        }
        assert.ok(await used(), "recent uses stand beside the question");
        await open(page, name);
        await confirm(page, name, "Disable");
        await state(page, `${name} Disabled`);
        await press(page, "Enable");
        await state(page, `${name} Enabled`);
        await confirm(page, name, "Request deletion");
        await state(page, `${name} Pending deletion`);
        await press(page, "Cancel deletion");
        await state(page, `${name} Disabled`);
        await confirm(page, name, "Request deletion");
        await confirm(page, name, "Delete immediately");
        await state(page, `${name} Destroyed`);
    });

    test(`Key Protect's story, ${how}: two managers delete, one restores, one purges`, async () => {
        cli("--instance", "vault", "key", "create", name);
        const [wants, agrees] = [await visitor({ javaScriptEnabled }), await visitor({ javaScriptEnabled })];
        await signIn(wants, mary);
        await signIn(agrees, max);
        await open(wants, name, "vault");
        await wants.getByText("requires 2 approvals").first().waitFor();
        await press(wants, "Request deletion…");
        await wants.getByLabel(`Type ${name} to confirm`).fill(name);
        await wants.getByLabel("Reason").fill("<i>moved</i> to CHG-7");
        await press(wants, "Submit for approval");
        await said(wants, "This change requires approval.");
        assert.equal(await wants.getByRole("button", { name: "Approve" }).count(), 0, "nobody agrees with themselves");
        await agrees.goto(`${here}/console`);
        await press(agrees, new RegExp(`^Delete .*${name}`));
        await agrees.getByText("<i>moved</i> to CHG-7").waitFor();
        await agrees.getByRole("heading", { name: "Key usage in the last 30 days" }).waitFor();
        await press(agrees, "Approve");
        await said(agrees, "You approved the request.");
        await open(wants, name, "vault&state=destroyed");
        await press(wants, "Restore");
        await state(wants, `${name} Enabled`);
        assert.equal(await wants.getByRole("link", { name: "Purge…" }).count(), 0);
        asks("--instance", "vault", "key", "delete", name, "--yes");
        await agrees.goto(`${here}/console/approvals`);
        await press(agrees, new RegExp(`^Delete .*${name}`));
        await press(agrees, "Approve");
        await open(agrees, name, "vault&state=destroyed");
        await confirm(agrees, name, "Purge");
        await said(agrees, "The key was purged.");
    });
}

test("a signing key is created, signs, verifies and shows its public key", async () => {
    const page = await visitor({ javaScriptEnabled: false });
    await signIn(page, mary);
    await page.goto(`${here}/console/keys/new`);
    await page.getByLabel("Name").fill("releases");
    await page.getByLabel("Algorithm").selectOption("ecdsa-p256");
    await press(page, "Create key");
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

test("whoever goes back and sends a form again is told that nothing has changed", async () => {
    for (const javaScriptEnabled of [true, false]) {
        cli("key", "create", `again-${javaScriptEnabled}`);
        const { id } = cli("key", "show", `again-${javaScriptEnabled}`).key;
        const page = await visitor({ javaScriptEnabled });
        await signIn(page, mary);
        await page.goto(`${here}/console/keys/${id}`);
        const form = await page.locator("main form input[name=request_id]").first().inputValue();
        await press(page, "Rotate");
        await said(page, "The key was rotated.");
        // As an old page has it that the browser has kept.
        await page.locator("main form input[name=request_id]").first().evaluate((it, old) => { it.value = old; }, form);
        await press(page, "Rotate");
        await said(page, "This form was already submitted, so");
        assert.equal(cli("key", "show", id).key.primary_version, 2);
    }
});

test("every page can be read by everybody, in light, in the dark and on a phone", async () => {
    const description = scripts.join(" ");
    cli("key", "create", "hostile", "--description", description, "--label", `team=${scripts[1]}`);
    cli("key", "register", "hostile", `urn:${scripts[0]}`, "--description", description);
    const { id } = cli("key", "show", "hostile").key;
    cli("--instance", "vault", "key", "create", "waiting");
    const asked = asks("--instance", "vault", "key", "delete", "waiting", "--yes");
    cli("key", "create", "signer", "--algorithm", "ecdsa-p256");
    const pages = {
        sign: "/keys/signer/sign", "public-key": "/keys/signer/public-key",
        overview: "", keys: "/keys", "no-keys": "/keys?search=nothing", "new-key": "/keys/new", key: `/keys/${id}`,
        disable: `/keys/${id}/disable`, delete: `/keys/${id}/delete`, approvals: "/approvals",
        approval: `/approvals/${asked}`, instances: "/instances", instance: "/instances/vault", access: "/access",
        audit: "/audit", cluster: "/cluster", seal: "/cluster/seal", missing: "/nothing-here",
    };
    const looks = {
        light: { colorScheme: "light", viewport: { width: 1280, height: 860 } },
        dark: { colorScheme: "dark", viewport: { width: 1280, height: 860 } },
        narrow: { colorScheme: "light", viewport: { width: 390, height: 800 } },
    };
    for (const [look, options] of Object.entries(looks)) {
        const page = await visitor(options);
        const check = async (name) => {
            await picture(page, `${name}-${look}`);
            const found = await page.evaluate(`${axe}; axe.run(document)`);
            const wrong = found.violations.map((it) => `${it.id}: ${it.nodes.map((node) => node.html).join(" ")}`);
            assert.deepEqual(wrong, [], `${name}, ${look}`);
            const wide = await page.evaluate("document.documentElement.scrollWidth > innerWidth");
            assert.ok(!wide, `${name}, ${look}: wider than the window`);
        };
        await page.goto(`${here}/console`);
        await check("sign-in");
        await signIn(page, admin);
        for (const [name, path] of Object.entries(pages)) {
            await page.goto(`${here}/console${path}`);
            await check(name);
        }
    }
});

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
    assert.equal(await status(origin, "/console/keys", cookie), 303, "without the certificate");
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
    assert.equal(await status(tls(1), "/console/keys", cookie, "127.0.0.2"), 303, "from elsewhere");
    await press(page, "Sign out");
    await said(page, "You have signed out.");
    assert.equal(await status(tls(2), "/console/keys", cookie), 303, "on any node, once she has signed out");
});

test("forms of another site, and of another person, change nothing", async () => {
    cli("key", "create", "target");
    const { id } = cli("key", "show", "target").key;
    const path = `/console/keys/${id}/disable`;
    const page = await visitor();
    await signIn(page, mary);
    await page.goto(`${here}${path}`);
    const fields = await page.locator("main form input").evaluateAll((all) => all.map((it) => [it.name, it.value]));
    const form = Object.fromEntries([...fields, ["name", "target"]]);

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
    await administrator.goto(`${here}${path}`);
    await administrator.getByLabel("Type target to confirm").fill("target");
    await administrator.locator("main form input[name=session]").evaluate((it, session) => { it.value = session; }, form.session);
    await press(administrator, "Disable");
    await administrator.getByRole("alert").filter({ hasText: "belongs to another session" }).waitFor();
    assert.equal(cli("key", "show", "target").key.state, "Enabled");
});

test("people see only what their roles allow", async () => {
    const reader = await visitor();
    await signIn(reader, person("rita", [["Reader", "instance:default"]]));
    const places = await reader.getByRole("navigation").getByRole("link").allTextContents();
    assert.deepEqual(places, ["Overview", "Keys", "Approvals", "Instances", "Cluster"]);
    await open(reader, "target");
    assert.equal(await reader.getByRole("list", { name: "Key actions" }).count(), 0);
    for (const path of ["/access", "/audit"]) {
        const answer = await reader.goto(`${here}/console${path}`);
        assert.equal(answer.status(), 403);
    }
});

test("while the cluster is sealed, the console says who has to do what", async () => {
    const page = await visitor();
    await signIn(page, admin);
    await page.goto(`${here}/console/cluster/seal`);
    await page.getByLabel("Type dev to confirm").fill("dev");
    await press(page, "Seal the cluster");
    await page.getByRole("heading", { name: "The cluster is sealed" }).waitFor();
    await picture(page, "sealed-light");
    const unseal = (share) => cli("operator", "unseal", "--share-file", pki(`../shares/share-${share}.txt`));
    unseal(1);
    await page.getByText("1 of 3 shares submitted").waitFor();
    await picture(page, "unsealing-light");
    unseal(2);
    unseal(3);
    await page.getByRole("heading", { name: "Sign in" }).waitFor();
    await page.goto(`${here}/console/keys`);
    await page.getByRole("heading", { name: "Sign in" }).waitFor();
});

test("nothing was loaded from elsewhere, and no script of a stranger has run", () => assert.deepEqual(faults, []));
