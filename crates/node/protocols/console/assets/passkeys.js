// Has the device create a passkey, or sign an approval with one. The node builds and checks everything else.
const ES256 = -7;

const bytes = (base64url) => Uint8Array.from(atob(base64url.replaceAll("-", "+").replaceAll("_", "/")), (it) => it.charCodeAt(0));
const text = (buffer) => btoa(String.fromCharCode(...new Uint8Array(buffer))).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
const random = () => crypto.getRandomValues(new Uint8Array(32));

/** Returns the fields of the form for a new passkey. */
async function create({ user }) {
    const name = `${user} (${new Date().toLocaleString()})`;
    const { response } = await navigator.credentials.create({
        publicKey: {
            rp: { name: "Conclave" },
            // With the ID of an earlier passkey, the device would replace that one before this one is approved.
            user: { id: random(), name, displayName: name },
            challenge: random(),
            pubKeyCredParams: [{ type: "public-key", alg: ES256 }],
            authenticatorSelection: { residentKey: "required", requireResidentKey: true, userVerification: "required" },
        },
    });
    const key = response.getPublicKey();
    if (!key?.byteLength) throw new Error("This password manager gave no public key. Delete its new passkey, and update it or use another.");
    return { public_key: key };
}

/** Returns the fields of the form for an approval. */
async function sign({ challenge }) {
    const { response } = await navigator.credentials.get({ publicKey: { challenge: bytes(challenge), userVerification: "required" } });
    return { authenticator_data: response.authenticatorData, client_data: response.clientDataJSON, signature: response.signature };
}

function offer(button, askDevice) {
    const problem = document.getElementById("passkey-problem");
    const origins = button.dataset.origins.split(" ");
    if (!origins.includes(location.origin)) {
        const link = Object.assign(document.createElement("a"), { href: origins[0] + location.pathname, textContent: origins[0] });
        return problem.replaceChildren("To use a passkey, open this page at ", link, ".");
    }
    if (!window.PublicKeyCredential) return problem.replaceChildren("This browser cannot use passkeys.");

    button.hidden = false;
    button.addEventListener("click", async () => {
        button.disabled = true;
        try {
            const fields = await askDevice(button.dataset);
            for (const [name, value] of Object.entries(fields)) button.form.elements[name].value = text(value);
            button.form.submit();
        } catch (error) {
            problem.textContent = `Your device did not use a passkey, so nothing was changed. It needs a screen lock or a PIN, and P-256 keys. ${error.message}`;
            button.disabled = false;
        }
    });
}

for (const [id, askDevice] of Object.entries({ create, sign })) {
    const button = document.getElementById(id);
    if (button) offer(button, askDevice);
}
