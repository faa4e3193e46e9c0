//! Generators for principals, credentials and rights.

use serde_json::{Value, json};

use super::{DAY_S, create_key, create_principal, first_page, string};
use crate::workload::OPERATOR;
use crate::workload::calls::call::Call::*;
use crate::workload::calls::client::Actor::{self, Admin, Bearer, Manager, Operator};
use crate::workload::calls::client::{CallClient, GRANTEE, INSTANCE, Interruption, Step};

pub async fn principal(client: &mut CallClient) -> Step {
    let name = create_principal(client).await?;
    let email = format!("{name}@example.org");
    let membership = json!({"principal": name, "group": "drawn-group"});
    client.send(Admin, UpdatePrincipal, json!({"principal": name, "email": email})).await?;
    client.send(Admin, AddToGroup, membership.clone()).await?;
    client.send(Admin, RemoveFromGroup, membership).await?;
    let suspended = client.send(Admin, SuspendPrincipal, json!({"principal": name})).await?;
    client.check("`suspended` after a suspension", &suspended["principal"]["suspended"], true);
    client.send(Admin, ResumePrincipal, json!({"principal": name})).await?;
    client.send(Admin, DisablePrincipal, json!({"principal": name})).await?;

    let read = client.send(Admin, GetPrincipal, json!({"principal": name})).await?;
    client.check("the email address", &read["principal"]["email"], email);
    client.check("`disabled` of a disabled principal", &read["principal"]["disabled"], true);
    client.check_length("groups", &read["principal"]["groups"], 0);
    client.send(Admin, ListPrincipals, first_page()).await?;
    Ok(())
}

pub async fn onboarding(client: &mut CallClient) -> Step {
    let name = client.new_name();
    let roles = json!([{"role": "Viewer", "scope": "cluster"}]);
    let request = json!({"name": name, "groups": ["drawn-group"], "roles": roles});
    client.send(Admin, OnboardPrincipal, request).await?;

    let read = client.send(Admin, GetPrincipal, json!({"principal": name})).await?;
    client.check_length("groups", &read["principal"]["groups"], 1);
    client.send(Admin, UnbindRole, json!({"principal": name, "role": "Viewer"})).await?;
    Ok(())
}

pub async fn issuer(client: &mut CallClient) -> Step {
    let name = create_principal(client).await?;
    let url = format!("https://{name}.invalid");
    client.send(Admin, AddIssuer, json!({"name": name, "url": url})).await?;
    client.send(Admin, ListIssuers, json!({})).await?;

    let subject = format!("{name}:application");
    client.send(Admin, AddCredential, json!({"principal": name, "jwtSubject": subject})).await?;
    client.send(Admin, RevokeCredential, json!({"id": format!("jwt:{subject}")})).await?;
    let read = client.send(Admin, GetPrincipal, json!({"principal": name})).await?;
    client.check_length("credentials", &read["principal"]["credentials"], 0);

    let login =
        json!({"name": name, "url": url, "loginClientId": "cli", "loginScopes": ["groups"]});
    let changed = client.send(Admin, AddIssuer, login).await?;
    client.check_length("login scopes", &changed["issuer"]["loginScopes"], 1);

    client.send(Admin, RemoveIssuer, json!({"name": name})).await?;
    Ok(())
}

pub async fn tokens(client: &mut CallClient) -> Step {
    let name = create_principal(client).await?;
    let request = json!({"principal": name, "maxTtlS": 90 * DAY_S});
    let token = client.send(Admin, CreateLimitedToken, request).await?;
    client.send(Admin, CreateAccessKey, json!({"principal": name})).await?;
    let listed = client.send(Admin, ListTokens, json!({"principal": name})).await?;
    client.check_length("tokens and access keys", &listed["tokens"], 2);

    let request = json!({"ttlS": 60 * DAY_S, "keepSecret": client.dice().chance(50)});
    client.send(holder(&token)?, RenewToken, request).await?;
    Ok(())
}

pub async fn sessions(client: &mut CallClient) -> Step {
    let name = create_principal(client).await?;
    let binding =
        json!({"principal": name, "role": "Viewer", "scope": format!("instance:{INSTANCE}")});
    client.send(Admin, BindRole, binding).await?;
    let token = client.send(Admin, CreateToken, json!({"principal": name})).await?;
    let owner = holder(&token)?;

    let request = json!({"child": client.dice().chance(50)});
    let login = client.send(owner, LogIn, request).await?;
    let caller = client.send(holder(&login)?, GetCaller, json!({})).await?;
    client.check("the principal of a login", &caller["principal"], name);

    let session = client.send(owner, SignIn, json!({})).await?;
    client.send(owner, SignOut, json!({"tokenId": session["token"]["id"]})).await?;
    Ok(())
}

pub async fn bindings(client: &mut CallClient) -> Step {
    let key = create_key(client, json!({})).await?;
    let scope = format!("key:{key}");
    let binding = json!({"principal": GRANTEE, "role": "Reader", "scope": scope});
    let mut narrowed = binding.clone();
    narrowed["restriction"] = json!({"actions": ["Decrypt"]});
    client.send(Manager, BindNarrowedRole, narrowed).await?;
    check_right(client, &key, "Decrypt", true).await?;
    check_right(client, &key, "Encrypt", false).await?;

    client.send(Admin, ListBindings, first_page()).await?;
    client.send(Manager, ListKeyBindings, json!({"key": key, "limit": 3})).await?;
    client.send(Manager, ListPermissions, json!({"scope": scope})).await?;
    client.send(Admin, SuggestRoles, json!({"principal": GRANTEE})).await?;

    client.send(Manager, UnbindRole, binding).await?;
    check_right(client, &key, "Decrypt", false).await
}

pub async fn grants(client: &mut CallClient) -> Step {
    let key = create_key(client, json!({})).await?;
    let request = json!({"key": key, "allowance": allowance(), "retiringPrincipal": OPERATOR});

    for (actor, removal) in [(Manager, RevokeGrant), (Operator, RetireGrant)] {
        let grant = client.send(Manager, CreateGrant, request.clone()).await?;
        let listed = client.send(Manager, ListGrants, json!({"key": key})).await?;
        client.check_length("grants", &listed["grants"], 1);

        client.send(actor, removal, json!({"key": key, "id": grant["id"]})).await?;
        check_right(client, &key, "Decrypt", false).await?;
    }
    Ok(())
}

pub async fn access_policy(client: &mut CallClient) -> Step {
    let key = create_key(client, json!({})).await?;
    let request = json!({"key": key, "policy": {"text": "{}", "allowances": [allowance()]}});
    let id = client.send(Manager, PutAccessPolicy, request).await?["id"].take();
    let read = client.send(Manager, GetAccessPolicy, json!({"key": key})).await?;
    client.check("the access policy", &read["policy"]["id"], id.clone());
    check_right(client, &key, "Decrypt", true).await?;

    client.send(Manager, RemoveAccessPolicy, json!({"key": key, "id": id})).await?;
    check_right(client, &key, "Decrypt", false).await
}

fn allowance() -> Value {
    json!({"principal": GRANTEE, "actions": ["Decrypt"]})
}

async fn check_right(client: &mut CallClient, key: &str, action: &str, expected: bool) -> Step {
    let request = json!({"principal": GRANTEE, "action": action, "key": key});
    let checked = client.send(Manager, CheckRole, request).await?;
    client.check(&format!("the right to {action}"), &checked["allowed"], expected);
    Ok(())
}

/// Returns the holder of the token in a response.
pub(super) fn holder(response: &Value) -> Step<Actor<'_>> {
    match string(&response["secret"]) {
        "" => Err(Interruption::Skipped("the only response with the token's secret was lost")),
        secret => Ok(Bearer(secret)),
    }
}
