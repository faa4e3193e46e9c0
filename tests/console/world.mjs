// A development cluster, its command line, and browsers.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { once } from "node:events";
import https from "node:https";
import { text } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";
import { chromium } from "playwright-core";

const binary = process.env.CONCLAVE;
export const dir = process.env.CONCLAVE_DEV;
export const nodes = JSON.parse(readFileSync(`${dir}/dev.json`)).nodes;
/** Without TLS, on the same machine. */
export const here = `http://${nodes[0].local}`;
/** As everybody reaches a node. */
export const tls = (node) => `https://${nodes[node - 1].api}`;
/** Another site, as browsers see it. */
export const PROVIDER_HOST = "127.0.0.2";
export const pki = (name) => `${dir}/pki/${name}`;
export const admin = readFileSync(`${dir}/admin.token`, "utf8").trim();

export const isFullScale = process.env.CONCLAVE_TEST_SCALE === "full";

/** Runs the command line as the administrator. */
export function run(args) {
    const env = {
        ...process.env,
        CONCLAVE_ADDR: nodes.map((node) => node.api).join(","),
        CONCLAVE_CA_CERT: pki("ca.pem"),
        CONCLAVE_TOKEN_FILE: `${dir}/admin.token`,
        CONCLAVE_OUTPUT: "json",
    };
    return execFileSync(binary, args, { env, input: "data", stdio: "pipe" });
}

/** The same for what answers with JSON. */
export const cli = (...args) => JSON.parse(run(args));

/** The same for what waits for others; gives the id of the request. */
export function asks(...args) {
    try { run(args); } catch (error) {
        if (error.status === 4) return JSON.parse(error.stdout).approval_request.id;
        throw error;
    }
    throw new Error(`nobody has to agree to ${args.join(" ")}`);
}

/** Encrypts something under a key. */
export const use = (key) => run(["encrypt", key]);

/** Where the token of a person is. `conclave dev` has token files of its own in this folder. */
export const tokenFile = (name) => `${dir}/person-${name}.token`;

/** Somebody with roles, each with a scope and further options of `role bind`; gives their token. */
export function person(name, roles) {
    cli("principal", "create", name);
    for (const [role, scope, ...options] of roles) {
        cli("role", "bind", role, "--principal", name, "--scope", scope, ...options);
    }
    const file = tokenFile(name);
    cli("token", "create", name, "--token-out", file);
    return readFileSync(file, "utf8").trim();
}

/** Calls an RPC as JSON, which is much faster than starting the command line. Returns the status and the body. */
export async function call(rpc, token, instance, message) {
    const request = https.request(`${tls(1)}/conclave.v1.${rpc}`, {
        method: "POST",
        ca: readFileSync(pki("ca.pem")),
        headers: { authorization: `Bearer ${token}`, "content-type": "application/json", "x-conclave-instance": instance },
    });
    request.end(JSON.stringify(message));

    const [response] = await once(request, "response");
    return { status: response.statusCode, body: await text(response) };
}

/** Waits until `holds` returns something true, and returns that. */
export async function until(holds) {
    const deadline = Date.now() + 60_000;
    for (;;) {
        const result = await holds();
        if (result) return result;
        if (Date.now() > deadline) throw new Error(`this never held: ${holds}`);
        await pause(100);
    }
}

const configOf = (id) => `${dir}/node-${id}/conclave.toml`;
const isReady = (id) => fetch(`http://${nodes[id - 1].local}/readyz`).then((it) => it.ok, () => false);
const restarted = new Map();

/** Sends a signal to a node. */
export function signal(id, name) {
    process.kill(restarted.get(id)?.pid ?? Number(readFileSync(`${dir}/node-${id}/pid`, "utf8")), name);
}

/** Starts a node that has died, and waits until its peers have unsealed it. */
export async function revive(id) {
    restarted.set(id, spawn(binary, ["server", "--config", configOf(id)], { env: { PATH: process.env.PATH }, stdio: "ignore" }));
    await until(() => isReady(id));
}

/** Edits the configuration of every node, and reloads it. */
export function configure(edit) {
    for (const id of [1, 2, 3]) {
        writeFileSync(configOf(id), edit(readFileSync(configOf(id), "utf8")));
        signal(id, "SIGHUP");
    }
}

export const unseal = (share) => cli("operator", "unseal", "--share-file", `${dir}/shares/share-${share}.txt`);

/** Chromium without its windows and menus, which would use most of the CPU time. */
const CHROMIUM = "/usr/lib/chromium/chromium-headless-shell";

let browser;
export async function start() {
    const args = ["--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-gpu"];
    browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? CHROMIUM, args });
}
export async function stop() {
    for (const node of restarted.values()) node.kill();
    await browser.close();
}
/** Each visitor has browser processes of its own. */
export const closeVisitors = () => Promise.all(browser.contexts().map((context) => context.close()));

/** What must never happen on a page, and did. */
export const faults = [];

/** A browser of somebody. Whatever breaks the content-security policy, or asks another host, is a fault. */
export async function visitor(options = {}) {
    const context = await browser.newContext({ locale: "en-GB", timezoneId: "Europe/Berlin", ...options });
    context.setDefaultTimeout(10_000);
    const page = await context.newPage();
    page.on("console", (message) => {
        // A refusal is an answer, and Chromium says so.
        if (message.type() === "error" && !message.text().startsWith("Failed to load resource")) faults.push(message.text());
    });
    page.on("pageerror", (error) => faults.push(String(error)));
    page.on("dialog", (dialog) => { faults.push(`a script has run: ${dialog.message()}`); dialog.dismiss(); });
    page.on("request", (request) => {
        if (!["127.0.0.1", "localhost", PROVIDER_HOST].includes(new URL(request.url()).hostname)) faults.push(`asked ${request.url()}`);
    });
    return page;
}

export async function signIn(page, token, at = here) {
    await page.goto(`${at}/console`);
    await page.getByLabel("Token").fill(token);
    await page.getByRole("button", { name: "Sign in" }).click();
    await page.getByRole("heading", { name: "Overview" }).waitFor();
}

/** Follows a link or presses a button. */
export const press = (page, name) =>
    page.getByRole("link", { name }).or(page.getByRole("button", { name })).first().click();

/** A failure says what the page shows instead. */
const appears = (locator) => locator.waitFor().catch(async (error) => {
    throw new Error(`${error.message}\n${await locator.page().locator("main").innerText()}`);
});
export const heading = (page, name) => appears(page.getByRole("heading", { level: 1, name }));
export const said = (page, text) => appears(page.getByRole("status").filter({ hasText: text }));
export const refused = (page, text) => appears(page.getByRole("alert").filter({ hasText: text }));

/** Submits the confirmation that is open, with the name that it must ask for, if any. */
export async function confirm(page, name) {
    await heading(page, "Confirm the change");
    assert.deepEqual(await page.locator("label[for=typed] code").allTextContents(), name ? [name] : [], await page.locator("main").innerText());
    if (name) await page.getByLabel(`Type ${name} to confirm`).fill(name);
    await Promise.all([page.waitForEvent("load"), press(page, /^(Confirm|Submit for approval)$/)]);
}

/** Submits a form, and then its confirmation, which must succeed. */
export async function change(page, button, name) {
    await page.getByRole("button", { name: button }).click();
    await confirm(page, name);
    assert.deepEqual(await page.getByRole("alert").allTextContents(), []);
}

/** Where pictures go, for people to look at. */
const pictures = process.env.PICTURES ?? "target/console";
export async function picture(page, name, { fullPage = true } = {}) {
    mkdirSync(pictures, { recursive: true });
    await page.screenshot({ path: `${pictures}/${name}.png`, fullPage });
}
