// A development cluster, its command line, and browsers.
import { execFileSync, spawn } from "node:child_process";
import { mkdirSync, readFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { chromium } from "playwright-core";

const [binary, dir] = [process.env.CONCLAVE, process.env.CONCLAVE_DEV];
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

/** Restarts a node with these environment variables, and returns its process once its peers have unsealed it. */
export async function restart(id, settings) {
    const isReady = () => fetch(`http://${nodes[id - 1].local}/readyz`).then((it) => it.ok, () => false);
    const pid = Number(readFileSync(`${dir}/node-${id}/pid`, "utf8"));
    const isRunning = () => { try { return process.kill(pid, 0); } catch { return false; } };
    process.kill(pid);
    while (isRunning()) await pause(50);
    const env = { PATH: process.env.PATH, ...settings };
    const node = spawn(binary, ["server", "--config", `${dir}/node-${id}/conclave.toml`], { env, stdio: "ignore" });
    while (!(await isReady())) {
        if (node.exitCode !== null) throw new Error(`node ${id} has exited with ${node.exitCode}`);
        await pause(100);
    }
    return node;
}

/** Chromium without its windows and menus, which would use most of the CPU time. */
const CHROMIUM = "/usr/lib/chromium/chromium-headless-shell";

let browser;
export async function start() {
    const args = ["--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-gpu"];
    browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? CHROMIUM, args });
}
export const stop = () => browser.close();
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
        if (!["127.0.0.1", PROVIDER_HOST].includes(new URL(request.url()).hostname)) faults.push(`asked ${request.url()}`);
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

/** Where pictures go, for people to look at. */
const pictures = process.env.PICTURES ?? "target/console";
export async function picture(page, name, { fullPage = true } = {}) {
    mkdirSync(pictures, { recursive: true });
    // Hiding the caret leaves style attributes behind, which violate the content security policy when htmx copies them.
    await page.screenshot({ path: `${pictures}/${name}.png`, fullPage, caret: "initial" });
}
