// Approvers and teams on a cluster with signed dual control.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import http from "node:http";
import net from "node:net";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { checkAccessibility } from "./accessibility.mjs";
import {
    asks, change, cli, configure, confirm, dir, faults, heading, nodes, picture, press, PROVIDER_HOST, refused, run, said, signIn, start,
    stop, until, visitor,
} from "./world.mjs";

const PHONE = { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true };
const onLocalhost = (node) => `http://${nodes[node - 1].local.replace("127.0.0.1", "localhost")}`;
/** What `conclave dev` prints. */
const origin = onLocalhost(3);
const tokenOf = (name) => readFileSync(`${dir}/${name}.token`, "utf8").trim();
const as = (name) => ["--token-file", `${dir}/${name}.token`, "--sign-key", `${dir}/${name}.sign-key`];
const requestOf = (id) => cli("approval", "show", id).approval_request;

/** Runs a command as the administrator, and has it approved if it waits. */
function withApproval(...args) {
    try {
        run([...as("admin"), ...args]);
    } catch (error) {
        if (error.status !== 4) throw error;
        approveByCommand(JSON.parse(error.stdout).approval_request.id);
    }
}

function approveByCommand(id) {
    for (const name of ["approver-2", "manager"]) {
        if (requestOf(id).state === "open") run([...as(name), "approval", "approve", id, "--yes"]);
    }
    assert.equal(requestOf(id).state, "executed");
}

/** Creates a key, and returns the ID of a signed request to delete it. */
function askToDelete(name) {
    cli("key", "create", name);
    return asks(...as("manager"), "key", "delete", name, "--yes", "--reason", "CHG-7: data migrated");
}

const mails = [];
/** Accepts every mail, and keeps its decoded text. */
const mailServer = net.createServer(async (socket) => {
    socket.on("error", () => {}).write("220 ready\r\n");
    let mail;
    for await (const line of createInterface({ input: socket, crlfDelay: Infinity })) {
        if (mail === undefined) {
            if (line === "DATA") mail = "";
            socket.write(line === "DATA" ? "354 go on\r\n" : "250 ok\r\n");
        } else if (line === ".") {
            mails.push(mail.replaceAll("=\n", ""));
            mail = undefined;
            socket.write("250 ok\r\n");
        } else {
            mail += `${line}\n`;
        }
    }
});
/** Another site, which shows the link of a mail. */
const webmail = http.createServer((request, response) => {
    response.setHeader("content-type", "text/html");
    response.end(`<a href="${new URL(request.url, origin).searchParams.get("link")}">Open the request</a>`);
});

let phone, device, publicKey;

before(async () => {
    await start();
    await Promise.all([once(mailServer.listen(0, "127.0.0.1"), "listening"), once(webmail.listen(0, PROVIDER_HOST), "listening")]);
    const smtp = `host = "127.0.0.1"\nport = ${mailServer.address().port}\ntls = "none"\nfrom = "conclave@example.org"`;
    configure((toml) => `${toml}\n[notice.smtp]\n${smtp}\n`);
    withApproval("principal", "update", "approver-1", "--email", "approver@example.org");

    phone = await visitor(PHONE);
    const session = await phone.context().newCDPSession(phone);
    await session.send("WebAuthn.enable");
    const options = { protocol: "ctap2", transport: "internal", hasResidentKey: true, hasUserVerification: true, isUserVerified: true };
    const { authenticatorId } = await session.send("WebAuthn.addVirtualAuthenticator", { options });
    device = { session, send: (command, fields) => session.send(`WebAuthn.${command}`, { authenticatorId, ...fields }) };
    await signIn(phone, tokenOf("approver-1"), origin);
});
after(async () => {
    mailServer.close();
    webmail.close();
    await stop();
});

test("a passkey counts only after others have approved it", async () => {
    await press(phone, "Passkeys");
    await press(phone, "Create a passkey");
    publicKey = await phone.locator("#public-key").innerText();
    await picture(phone, "new-passkey-phone");

    const desk = await visitor();
    await signIn(desk, tokenOf("admin"), origin);
    await desk.goto(`${origin}/console/access/principal?principal=approver-1`);
    await desk.getByLabel("Signing key or passkey").fill(`${publicKey}\r\n`);
    await press(desk, "Add key…");
    await desk.getByText("Waits for approval").waitFor();
    await desk.getByLabel("Your token").fill(tokenOf("admin"));
    await confirm(desk);
    const id = desk.url().split("/").pop();

    await phone.goto(`${origin}/console/approvals/${askToDelete("too-early")}`);
    assert.equal(await phone.locator("#sign").count(), 0);
    run([...as("admin"), "approval", "approve", id, "--yes"]);
    approveByCommand(id);
    await phone.goto(`${origin}/console/passkeys`);
    await phone.getByText(publicKey).waitFor();
});

test("three taps lead from the mail to a signed approval, which other programs verify", async () => {
    const id = askToDelete("payroll");
    const link = await until(() => mails.join().match(new RegExp(`http\\S+/approvals/${id}`))?.[0]);
    await phone.goto(`http://${PROVIDER_HOST}:${webmail.address().port}/?${new URLSearchParams({ link })}`);

    let taps = 0;
    const tap = (target) => target.tap().then(() => { taps += 1; });
    // The device asks for a finger or a face.
    device.session.on("WebAuthn.credentialAsserted", () => { taps += 1; });
    await tap(phone.getByRole("link", { name: "Open the request" }));
    await phone.getByText("CHG-7: data migrated").waitFor();
    await picture(phone, "request-phone");
    await tap(phone.getByRole("button", { name: "Approve with a passkey" }));
    await said(phone, "Approved and executed.");
    assert.equal(taps, 3);
    assert.equal(cli("key", "show", "payroll").key.state, "PendingDeletion");
    await phone.getByText("signed with a passkey").waitFor();

    const [bundle, trusted, signature] = ["bundle.json", "trusted", "approval.sig"].map((name) => `${dir}/${name}`);
    writeFileSync(trusted, `approver-1 ${publicKey}\n`);
    run(["audit", "export", "--out", `${dir}/evidence`]);
    const records = readFileSync(`${dir}/evidence/changes.jsonl`, "utf8").trim().split("\n").map((line) => JSON.parse(line));
    const facts = records.map((it) => it.about).findLast((it) => it?.approval === id && it.statement_signatures);
    const encoded = facts.statement_signatures.split(",").at(-1).split(":ssh:")[1];
    writeFileSync(signature, `-----BEGIN SSH SIGNATURE-----\n${encoded}\n-----END SSH SIGNATURE-----\n`);
    const check = (digest) => execFileSync(
        "ssh-keygen",
        ["-Y", "verify", "-f", trusted, "-I", "approver-1", "-n", "conclave-approval", "-s", signature],
        { input: `${digest}\n`, stdio: "pipe", encoding: "utf8" },
    );
    assert.match(check(facts.statement_digest), /^Good "conclave-approval" signature for approver-1/);
    assert.throws(() => check("0".repeat(64)), /Signature verification failed/);

    run(["approval", "show", id, "--bundle", bundle]);
    assert.throws(() => run(["approval", "verify", bundle, "--trust", trusted]), { status: 1 }, "one of two keys is trusted");
    const managersKey = execFileSync("ssh-keygen", ["-y", "-f", `${dir}/manager.sign-key`], { encoding: "utf8" });
    writeFileSync(trusted, `approver-1 ${publicKey}\ndev-manager ${managersKey}`);
    for (const evidence of [[bundle], [`${dir}/evidence`, "--approval", id]]) {
        assert.match(String(run(["-o", "table", "approval", "verify", ...evidence, "--trust", trusted])), /passkey/);
    }

    run(["--token-file", `${dir}/auditor.token`, "audit", "report", "--out", `${dir}/report.html`]);
    assert.match(readFileSync(`${dir}/report.html`, "utf8"), /approver-1[^<]* with a passkey/);
});

test("a signature for another request or origin, or without user verification, is refused", async () => {
    const [id, other] = [askToDelete("ledger"), askToDelete("journal")];
    const challengeOf = async (request) => {
        await phone.goto(`${origin}/console/approvals/${request}`);
        return phone.locator("#sign").getAttribute("data-challenge");
    };
    const [challenge, otherChallenge] = [await challengeOf(id), await challengeOf(other)];
    const { credentials: [{ credentialId }] } = await device.send("getCredentials");

    const submit = async ({ at = origin, signed = challenge, userVerification = "required" }) => {
        await phone.goto(`${at}/console`);
        const { response } = await phone.evaluate(async (options) => {
            return (await navigator.credentials.get({ publicKey: PublicKeyCredential.parseRequestOptionsFromJSON(options) })).toJSON();
        }, { challenge: signed, userVerification, allowCredentials: [{ type: "public-key", id: Buffer.from(credentialId, "base64").toString("base64url") }] });
        await phone.goto(`${origin}/console/approvals/${id}`);
        await phone.locator("#sign").evaluate(({ form }, fields) => {
            for (const [name, value] of Object.entries(fields)) form.elements[name].value = value;
            form.submit();
        }, { authenticator_data: response.authenticatorData, client_data: response.clientDataJSON, signature: response.signature });
    };
    for (const wrong of [{ signed: otherChallenge }, { at: onLocalhost(1) }, { userVerification: "discouraged" }]) {
        await device.send("setUserVerified", { isUserVerified: !wrong.userVerification });
        await submit(wrong);
        await refused(phone, wrong.userVerification ? "without verifying its user" : "has signed this request at its own address");
        assert.deepEqual([requestOf(id).state, requestOf(other).state], ["open", "open"], JSON.stringify(wrong));
    }

    await press(phone, "Approve with a passkey");
    await phone.getByText("Your device did not use a passkey").waitFor();
    await device.send("setUserVerified", { isUserVerified: true });
    await submit({});
    await said(phone, "Approved and executed.");

    await press(phone, "Next request");
    await phone.getByLabel("Reason for the rejection").fill("<b>still</b> in use");
    await phone.getByRole("button", { name: "Reject" }).click();
    await said(phone, "Rejected by approver-1: <b>still</b> in use");
});

test("an approver reviews a manifest's difference, and a request for access", async () => {
    writeFileSync(`${dir}/shop.toml`, [
        "[manifest]", 'instance = "shop"',
        "[[instance]]", 'name = "shop"',
        "[[key]]", 'name = "cards"',
        "[[service]]", 'name = "web"', 'roles = ["Reader"]',
    ].join("\n"));
    const id = asks(...as("admin"), "manifest", "apply", `${dir}/shop.toml`, "--yes");
    const desk = await visitor();
    await signIn(desk, tokenOf("approver-2"), origin);
    await desk.goto(`${origin}/console/approvals/${id}`);
    assert.match(await desk.getByRole("region", { name: "Changes of the manifest" }).innerText(), /Reader.*web|web.*Reader/);
    await checkAccessibility(desk, "manifest");
    approveByCommand(id);

    await desk.goto(`${origin}/console/access/ask?scope=instance:shop`);
    await desk.getByLabel("Role").selectOption("Reader");
    await desk.getByLabel("Reason").fill("INC-12");
    await change(desk, "Ask…");
    await heading(desk, "Request from approver-2");
    await phone.goto(desk.url());
    await phone.getByText("INC-12").waitFor();
    assert.match(await phone.locator("#description").innerText(), /Reader.*approver-2|approver-2.*Reader/);
});

test("a team's lead sees its services and its audit log, and nothing else", async () => {
    withApproval("principal", "create", "tina", "--token-out", `${dir}/tina.token`);
    withApproval("role", "bind", "Administrator", "--principal", "tina", "--scope", "instance:shop");
    const page = await visitor();
    await signIn(page, tokenOf("tina"), origin);

    await press(page, /^Access/);
    assert.deepEqual(await page.locator("tbody th a").allTextContents(), ["shop/web"]);
    await checkAccessibility(page, "team-services");
    await press(page, "Audit");
    await heading(page, "Audit");
    const records = await page.locator("tbody").innerText();
    assert.match(records, /shop\/cards/);
    assert.doesNotMatch(records, /payroll/);
    await checkAccessibility(page, "team-audit");
    const [download] = await Promise.all([page.waitForEvent("download"), press(page, "Download report")]);
    const report = readFileSync(await download.path(), "utf8");
    assert.deepEqual([report.includes("cards"), report.includes("payroll")], [true, false]);
});

test("long and similar names are whole at every width", async () => {
    const names = ["eu", "us"].map((region) => `customer-records-with-addresses-and-payment-details-prod-${region}`);
    const services = ["eu", "us"].map((region) => `svc-payments-reconciliation-nightly-prod-${region}`);
    for (const name of services) withApproval("principal", "create", name);
    for (const name of names) askToDelete(name);
    cli("key", "create", "guarded");
    withApproval("policy", "set", "key:guarded", "--operations", "Decrypt", "--approvers", "2", "--yes");
    writeFileSync(`${dir}/guarded.enc`, run(["-o", "table", "encrypt", "guarded"]));
    asks(...as("manager"), "decrypt", `${dir}/guarded.enc`);

    const page = await visitor();
    await signIn(page, tokenOf("admin"), origin);
    const lists = { keys: names, approvals: names, "": names, audit: [...names, ...services], access: services };
    for (const [path, texts] of Object.entries(lists)) {
        await page.goto(`${origin}/console/${path}`);
        for (const width of [390, 900, 1280, 1920]) {
            await page.setViewportSize({ width, height: 900 });
            await picture(page, `long-${path || "overview"}-${width}`, { fullPage: false });
            assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${path} at ${width} px`);
            for (const text of texts) {
                const isWhole = await page.getByText(text).evaluateAll((all) => all.some((it) => {
                    const cell = it.closest("td, th, li");
                    const { right, width } = it.getBoundingClientRect();
                    return width > 0 && right <= Math.min(innerWidth, cell.getBoundingClientRect().right + 1) && it.scrollWidth <= it.clientWidth;
                }));
                assert.ok(isWhole, `${text} in ${path} at ${width} px`);
            }
        }
        await checkAccessibility(page);
    }
    assert.deepEqual(faults, []);
});
