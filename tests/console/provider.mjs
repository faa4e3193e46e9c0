// An OpenID provider on loopback: oidc-provider, with a login form that asks only for a name.
import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import http from "node:http";
import Provider from "oidc-provider";
import { cli, configure, nodes, pki, press, PROVIDER_HOST, until } from "./world.mjs";

/** Starts a provider with the client `console`. Returns its URL and its server. */
async function startProvider(secret, redirects) {
    const server = http.createServer();
    await new Promise((ready) => server.listen(0, PROVIDER_HOST, ready));
    const url = `http://${PROVIDER_HOST}:${server.address().port}`;
    const provider = new Provider(url, {
        clients: [{ client_id: "console", client_secret: secret, redirect_uris: redirects }],
        jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
        cookies: { keys: ["for tests only"] },
        pkce: { required: () => true },
        features: { devInteractions: { enabled: false } },
        findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub }) }),
        renderError: (context, { error }) => { context.body = `The provider refuses: ${error}`; },
        ttl: { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
    });
    const serve = provider.callback();
    server.on("request", async (request, response) => {
        const { pathname, searchParams } = new URL(request.url, url);
        if (!pathname.startsWith("/interaction/")) return serve(request, response);
        const accountId = searchParams.get("name");
        if (accountId === null) {
            response.setHeader("content-type", "text/html");
            return response.end('<form><label>Account <input name="name"></label><button>Log in</button></form>');
        }
        if (!accountId) return provider.interactionFinished(request, response, { error: "access_denied", error_description: "<b>not assigned</b>" });
        const grant = new provider.Grant({ accountId, clientId: "console" });
        grant.addOIDCScope("openid");
        return provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
    });
    return { url, server };
}

/** Lets users sign in at `origin` through the issuer `corp`. Returns the provider's server. */
export async function startSingleSignOn(origin) {
    const [secret, file] = ["a secret: 100% & more", pki("sso-secret")];
    const { url, server } = await startProvider(secret, [`${origin}/console/sso/callback`]);
    cli("issuer", "add", "corp", "--url", url, "--audience", "console");
    writeFileSync(file, `${secret}\r\n`, { mode: 0o600 });
    configure((toml) => toml.replace("[console]", `[console]\nsso_issuer = "corp"\nsso_client_secret_file = "${file}"`));

    for (const { local } of nodes) {
        await until(async () => (await (await fetch(`http://${local}/console`)).text()).includes("Continue with corp"));
    }
    return server;
}

export async function logIn(page, account) {
    await page.getByLabel("Account").fill(account);
    await press(page, "Log in");
}
