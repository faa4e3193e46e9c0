// Pages that stay open on a bad day: on one node, and over TLS behind a load balancer with single sign-on.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import net from "node:net";
import { after, afterEach, before, test } from "node:test";
import { checkAccessibility } from "./accessibility.mjs";
import { logIn, startSingleSignOn } from "./provider.mjs";
import {
    admin, asks, change, cli, closeVisitors, configure, dir, faults, heading, here, nodes, person, pki, press, revive, signal, signIn,
    start, stop, tokenFile, unseal, until, visitor,
} from "./world.mjs";

/** Longer than a node waits for a leader. */
const PATIENCE = 60_000;
let balancer, provider, balanced;

/** Starts HAProxy as the manual has it, and returns its origin. */
async function startBalancer() {
    const probe = net.createServer().listen(0, "127.0.0.1");
    await once(probe, "listening");
    const { port } = probe.address();
    await once(probe.close(), "close");

    configure((toml) => toml.replace("[api]", '[api]\ntrusted_proxies = ["127.0.0.3"]'));
    writeFileSync(`${dir}/haproxy.cfg`, [
        "global", "maxconn 500",
        "listen conclave", "mode tcp", `bind 127.0.0.1:${port}`, "source 127.0.0.3",
        "timeout connect 5s", "timeout check 2s", "timeout client 5m", "timeout server 5m",
        "option redispatch 1", "option httpchk GET /readyz",
        "default-server inter 1s on-marked-down shutdown-sessions",
        `default-server check check-ssl ca-file ${pki("ca.pem")} send-proxy-v2 check-send-proxy`,
        // The first node that is ready serves everything, so that the test knows which one to kill.
        "balance first",
        ...nodes.map(({ api }, index) => `server node-${index + 1} ${api} maxconn 500`),
        "",
    ].join("\n"));
    balancer = spawn("/usr/sbin/haproxy", ["-db", "-f", `${dir}/haproxy.cfg`], { stdio: "ignore" });
    return `https://localhost:${port}`;
}

before(async () => {
    await start();
    person("mary", [["Manager", "instance:default"]]);
    balanced = await startBalancer();
    provider = await startSingleSignOn(balanced);
    cli("principal", "credential", "add", "admin", "--jwt-sub", "corp:admin-1");
    cli("policy", "set", "instance:default", "--preset", "dual-delete", "--existing-keys", "--yes");
});
afterEach(closeVisitors);
after(async () => {
    balancer?.kill();
    provider?.close();
    await stop();
});

let requests = 0;

/** Overview, Cluster and Approvals in three tabs, which nobody touches. */
class OpenPages {
    static async beside(page, origin) {
        const tabs = new OpenPages();
        tabs.pages = await Promise.all(["", "/cluster", "/approvals"].map(async (path) => {
            const tab = await page.context().newPage();
            tab.on("pageerror", (error) => faults.push(String(error)));
            await tab.goto(`${origin}/console${path}`);
            return tab;
        }));
        return tabs;
    }

    /** Unless `isPatient`, the pages refresh sooner, as they do when the user returns to their tabs. */
    async #wait(state, text, isPatient) {
        await Promise.all(this.pages.map(async (page) => {
            if (!isPatient) await page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));
            await page.locator("#stale").filter({ hasText: text }).waitFor({ state, timeout: PATIENCE });
        }));
    }

    /** Waits until each page says why it is out of date, and checks that it keeps its content and gives its age. */
    async admit(problem, { isPatient = false } = {}) {
        await this.#wait("visible", problem, isPatient);
        for (const page of this.pages) {
            assert.match(await page.locator("#stale").innerText(), /This page is out of date.*loaded \d+ (second|minute)s? ago/s);
            assert.ok(await page.locator("#live.stale section").count() > 0, page.url());
        }
    }

    /** Waits until each page is current, which a new request shows. */
    async recover() {
        await this.#wait("hidden", /./, true);
        const name = `key-${++requests}`;
        cli("key", "create", name);
        asks("--token-file", tokenFile("mary"), "key", "delete", name, "--yes");
        await this.#wait("hidden", /./, false);
        await this.pages[2].getByRole("link", { name }).waitFor({ timeout: PATIENCE });
    }

    health = () => this.pages.slice(0, 2).map((page) => page.getByRole("region", { name: "Cluster health" }));
}

async function loseQuorum(tabs, problem) {
    for (const id of [2, 3]) signal(id, "SIGSTOP");
    try {
        await tabs.admit(problem);
    } finally {
        for (const id of [2, 3]) signal(id, "SIGCONT");
    }
    await tabs.recover();
}

async function seal(page, origin) {
    await page.goto(`${origin}/console/cluster`);
    await press(page, "Seal…");
    await page.getByLabel("Type dev to confirm").fill("dev");
    await page.getByRole("button", { name: "Confirm" }).click({ noWaitAfter: true });
}

test("open pages admit a dead node, a lost quorum, a seal and an ended session, and recover", async () => {
    const page = await visitor();
    await signIn(page, admin);
    const tabs = await OpenPages.beside(page, here);
    await page.goto(`${here}/console/keys`);

    signal(1, "SIGKILL");
    await page.getByLabel("Name or ID").fill("nothing");
    await page.getByText("This page is out of date. The node does not answer").waitFor();
    await tabs.admit(/The node does not answer.*conclave status/, { isPatient: true });
    await checkAccessibility(tabs.pages[0], "dead-node");
    await revive(1);
    await tabs.recover();
    await page.getByText("No keys match").waitFor();

    const link = tabs.pages[2].getByRole("link", { name: "key-1" });
    await link.focus();
    await loseQuorum(tabs, /The cluster has no quorum.*majority.*conclave status/);
    assert.ok(await link.evaluate((it) => it === document.activeElement), "a refresh keeps the focus");

    await press(page, "Sign out");
    await tabs.admit("Your session has ended");
    await signIn(page, admin);
    await tabs.recover();

    await seal(page, here);
    await tabs.admit(/The cluster is sealed.*3 custodians.*conclave operator unseal/);
    await heading(page, "The cluster is sealed");
    unseal(1);
    await page.getByText("1 of 3 shares submitted").waitFor();
    await checkAccessibility(page, "sealed");
    unseal(2);
    unseal(3);
    await heading(page, "Sign in");
    await tabs.admit("Your session has ended");
    await signIn(page, admin);
    await tabs.recover();
});

test("they do so over TLS behind a load balancer, with single sign-on", async () => {
    const page = await visitor({ ignoreHTTPSErrors: true });
    const isServed = () => page.request.get(`${balanced}/readyz`).then((it) => it.ok(), () => false);
    const signOn = async () => {
        await until(isServed);
        await page.goto(`${balanced}/console/keys`);
        await press(page, "Continue with corp");
        // The provider remembers the user.
        await page.getByLabel("Account").or(page.getByRole("heading", { name: "Keys" })).waitFor();
        if (await page.getByLabel("Account").count()) await logIn(page, "admin-1");
        await heading(page, "Keys");
    };
    await signOn();
    const tabs = await OpenPages.beside(page, balanced);

    signal(1, "SIGKILL");
    for (const banner of tabs.health()) await banner.and(banner.page().locator(".bad")).waitFor({ timeout: PATIENCE });
    await tabs.recover();
    await revive(1);

    // The balancer sends nothing to a node that is not ready, so no node can give the reason.
    await loseQuorum(tabs, "conclave status");

    await until(isServed);
    await press(page, "Sign out");
    await tabs.admit("Your session has ended");
    await signOn();
    await tabs.recover();

    await seal(page, balanced);
    await tabs.admit(/conclave (status|operator unseal)/);
    for (const share of [1, 2, 3]) unseal(share);
    await tabs.admit("Your session has ended");
    await signOn();
    await tabs.recover();

    await page.goto(`${balanced}/console/keys/new`);
    await page.getByLabel("Name").fill("balanced");
    await change(page, "Create key");
    assert.equal(cli("key", "show", "balanced").key.state, "Enabled");
    assert.deepEqual(faults, []);
});
