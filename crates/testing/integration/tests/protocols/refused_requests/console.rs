//! Submissions of the console's forms.

use super::Operation;
use super::native::{binding, ciphertext, stored_access_policy, stored_grant, token_id};
use super::protocol::Request;
use super::world::{HELLO, Key, World};
use conclave_console::{Form, KeyForm};
use conclave_core::approvals::signing::SigningKey;
use conclave_core::keys::lifecycle::{DeletionPreset, KeyState};
use conclave_formats::KeyKind;
use conclave_formats::signature::SignatureText;
use conclave_proto::rpc;
use data_encoding::BASE64;
use serde_json::{Value, json};
use std::rc::Rc;

pub fn operations() -> Vec<Operation> {
    let mut all = Operation::table(Form::ALL, Form::audit_name, general);
    all.extend(Operation::table(KeyForm::ALL, KeyForm::audit_name, keys));
    all
}

async fn general(form: Form, w: Rc<World>) -> Option<Request> {
    use Form::*;
    let w = &*w;
    let decision = async |what: &str| {
        let id = w.approval().await;
        // Approving what cannot be undone takes the name of the key.
        let approval = w.prepare::<rpc::GetApproval>(json!({"id": id})).await["approval"].take();
        let [instance, alias] = [&approval["instance"], &approval["keyAliases"][0]]
            .map(|it| it.as_str().unwrap_or_default());
        (
            format!("approvals/{id}"),
            json!({"do": what, "typed": format!("{instance}/{alias}"), "reason": "no"}),
        )
    };
    let role = async |what: &str| {
        let it = binding(w, what == "unbind").await;
        let fields = json!({"do": what, "subject": it["principal"], "role": it["role"], "scope": it["scope"]});
        (format!("access/{}", if what == "bind" { "grant" } else { "roles" }), fields)
    };
    let source = |what: &str, it: Value| {
        let [key, id] = ["key", "id"].map(|name| it[name].as_str().unwrap_or_default());
        (
            "access/roles".to_owned(),
            json!({"do": what, "scope": format!("key:{key}"), "source": format!("aws:{id}")}),
        )
    };
    let of_principal = |what: &str, name: String| {
        let fields =
            json!({"do": what, "principal": name, "group": "staff", "email": "a@example.org"});
        ("access/principal".to_owned(), fields)
    };
    let policy = |page: &str| {
        let scope =
            if w.chance(30) { "cluster".to_owned() } else { format!("instance:{}", w.instance()) };
        let fields = json!({"scope": scope, "life": 7, "preset": "dual-delete", "approvers": w.pick(&[2, 2, 8])});
        (format!("policies/{page}"), fields)
    };
    let selected = async |what: &str, state| {
        let keys = [w.key_in(state).await.id, w.key_in(state).await.id].join(",");
        (
            "selected-keys".to_owned(),
            json!({"do": what, "keys": keys, "typed": "2 keys", "accepted": "missed-rows"}),
        )
    };
    let (path, fields) = match form {
        SignOut => ("sign-out".to_owned(), json!({})),
        Approve => decision("approve").await,
        Reject => decision("reject").await,
        Withdraw => decision("withdraw").await,
        CreateInstance => (
            "new-instance".to_owned(),
            json!({"name": w.name(), "preset": w.pick(&DeletionPreset::ALL).name()}),
        ),
        CreateRing => (format!("instances/{}", w.instance()), json!({"ring": w.name()})),
        RevokeToken => {
            ("access/tokens".to_owned(), json!({"do": "revoke", "credential": token_id(w).await}))
        }
        CreatePrincipal => ("access/new-principal".to_owned(), json!({"name": w.name()})),
        DisablePrincipal => of_principal("disable", w.principal().await),
        AddSigningKey => {
            let key = SigningKey::ed25519([w.below(256) as u8; 32]).to_openssh();
            let fields =
                json!({"do": "add-key", "principal": w.principal().await, "signing_key": key});
            ("access/principal".to_owned(), fields)
        }
        AskForRole => {
            let scope = format!("instance:{}", w.instance());
            (
                "access/ask".to_owned(),
                json!({"role": "Decrypter", "scope": scope, "hours": 1, "reason": "repair"}),
            )
        }
        SuspendPrincipal => of_principal("suspend", w.principal().await),
        ResumePrincipal => of_principal("resume", w.principal().await),
        SetEmail => of_principal("email", "rita".to_owned()),
        AddToGroup => of_principal("join", w.principal().await),
        RemoveFromGroup => of_principal("leave", w.principal().await),
        RevokeCredential => {
            let name = w.new_name();
            let uri = format!("conclave://test/principal/{name}");
            w.prepare::<rpc::CreatePrincipal>(json!({"name": name, "certSan": uri})).await;
            ("access/tokens".to_owned(), json!({"do": "revoke-credential", "credential": uri}))
        }
        SetApprovalPolicy => policy("edit"),
        RemoveApprovalPolicy => policy("remove"),
        AcceptApprovers => {
            let (scope, newcomer) = (format!("key:{}", w.key().await.id), w.principal().await);
            w.prepare::<rpc::SetApprovalPolicy>(w.approval_policy(&scope)).await;
            let binding = json!({"principal": newcomer, "role": "Manager", "scope": "cluster"});
            let index = w.prepare::<rpc::BindRole>(binding).await["logIndex"].take();
            let fields =
                json!({"do": "accept", "scope": scope, "principal": newcomer, "index": index});
            ("policies/edit".to_owned(), fields)
        }
        BindRole => role("bind").await,
        UnbindRole => role("unbind").await,
        RevokeGrant => source("revoke-grant", stored_grant(w).await),
        RemoveAccessPolicy => source("remove-policy", stored_access_policy(w).await),
        EnableKeys => selected("enable", KeyState::Disabled).await,
        DisableKeys => selected("disable", KeyState::Enabled).await,
        RotateKeys => selected("rotate", KeyState::Enabled).await,
        Seal => ("cluster/seal".to_owned(), json!({})),
    };
    let repeat_is_lookup = path == "selected-keys";
    let mut request = Request::new(path, fields);
    request.repeat_is_lookup = repeat_is_lookup;
    Some(request)
}

fn bytes(base64: &Value) -> Vec<u8> {
    BASE64.decode(base64.as_str().unwrap_or_default().as_bytes()).unwrap()
}

async fn keys(form: KeyForm, w: Rc<World>) -> Option<Request> {
    use KeyForm::*;
    let w = &*w;
    let of = |id: &str, page: &str, fields| Request::new(format!("keys/{id}/{page}"), fields);
    let confirmed = |key: Key, action| of(&key.id, action, json!({"force": w.maybe("on")}));
    Some(match form {
        Create => {
            let fields = json!({
                "instance": w.instance(), "alias": w.name(), "algorithm": w.algorithm(|_| true).name(),
                "rotate_days": w.rarely(30),
            });
            Request::new("keys/new", fields)
        }
        Sign => of(&w.key_of_kind(KeyKind::Signing).await.id, "sign", json!({"message": "hello"})),
        Verify => {
            let key = w.key_of_kind(KeyKind::Signing).await.id;
            let made = w.prepare::<rpc::Sign>(json!({"key": key, "message": HELLO})).await;
            let signature = SignatureText::of_response(&key, 1, "", "", bytes(&made["signature"]));
            of(
                &key,
                "sign",
                json!({"action": "verify", "message": "hello", "signature": signature.to_string()}),
            )
        }
        Encrypt => {
            of(&w.key_of_kind(KeyKind::Aead).await.id, "encrypt", json!({"plaintext": "hello"}))
        }
        Decrypt => {
            let (key, made) = ciphertext(w).await;
            let text = conclave_formats::ciphertext::text_of(&bytes(&made));
            of(
                &key,
                "encrypt",
                json!({"action": "decrypt", "ciphertext": text, "associated_data": w.rarely("a")}),
            )
        }
        Edit => {
            let fields = json!({
                "description": w.new_name(), "labels": w.maybe("team=a"), "rotate_days": w.maybe(30),
                "expires": w.rarely(w.time_in_hours(w.pick(&[4, 2_400]))),
            });
            of(&w.key().await.id, "edit", fields)
        }
        AddAlias => of(&w.key().await.id, "aliases", json!({"action": "add", "alias": w.name()})),
        RemoveAlias => {
            let key = w.key().await;
            of(&key.id, "aliases", json!({"action": "remove", "alias": key.name}))
        }
        Enable => confirmed(w.key_in(KeyState::Disabled).await, "enable"),
        Rotate => confirmed(w.key().await, "rotate"),
        CancelDeletion => confirmed(w.key_in(KeyState::PendingDeletion).await, "cancel-deletion"),
        Restore => confirmed(w.key_in(KeyState::Destroyed).await, "restore"),
        Disable => confirmed(w.key().await, "disable"),
        Delete => confirmed(w.key().await, "delete"),
        DeleteNow => confirmed(w.key_in(KeyState::PendingDeletion).await, "delete-now"),
        Purge => confirmed(w.key_in(KeyState::Destroyed).await, "purge"),
    })
}
