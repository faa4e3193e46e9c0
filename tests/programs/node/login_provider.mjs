// An OpenID provider for test_login.py: oidc-provider, in which the header X-Account stands in for a password.
import { generateKeyPairSync } from "node:crypto";
import http from "node:http";
import Provider from "oidc-provider";

const url = new URL(process.argv[2]);
const native = { application_type: "native", token_endpoint_auth_method: "none", redirect_uris: ["http://127.0.0.1/callback"] };
const provider = new Provider(url.origin, {
    clients: [
        { ...native, client_id: "cli", grant_types: ["authorization_code", "urn:ietf:params:oauth:grant-type:device_code"] },
        { ...native, client_id: "browser-only" },
    ],
    clientDefaults: { id_token_signed_response_alg: "ES256" },
    jwks: { keys: [generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey.export({ format: "jwk" })] },
    cookies: { keys: ["for tests only"] },
    pkce: { required: () => true },
    features: { devInteractions: { enabled: false }, deviceFlow: { enabled: true } },
    claims: { openid: ["sub"], groups: ["groups"] },
    conformIdTokenClaims: false,
    findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, groups: ["sales"] }) }),
    ttl: { IdToken: (context) => (context.oidc.account.accountId === "brief" ? 8 : 600) },
});
provider.use(async (context, next) => {
    await next();
    if (context.body?.device_code) context.body.interval = 1;
    if (context.body?.error) console.log(context.body.error);
});

const serve = provider.callback();
http.createServer(async (request, response) => {
    if (!request.url.startsWith("/interaction/")) return serve(request, response);

    const accountId = request.headers["x-account"];
    if (!accountId) return provider.interactionFinished(request, response, { error: "access_denied" });

    const { params } = await provider.interactionDetails(request, response);
    const grant = new provider.Grant({ accountId, clientId: params.client_id });
    grant.addOIDCScope(params.scope);
    return provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}).listen(url.port, url.hostname);
