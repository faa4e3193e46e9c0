//! Grants and key policies through the AWS KMS front end.

use crate::protocols::aws_client;
use crate::protocols::fixture::{Node, Reply};
use conclave_api::testing::{TestCaller, reason, request_id};
use conclave_formats::access_key::AccessKeyId;
use conclave_proto::v1;
use serde_json::{Value, json};

const DENIED: &str = "AccessDeniedException";
const MALFORMED: &str = "MalformedPolicyDocumentException";
const NOT_FOUND: &str = "NotFoundException";
const UNSUPPORTED: &str = "UnsupportedOperationException";
const INVALID: &str = "ValidationException";

/// A principal with an access key.
struct User {
    node: Node,
    credentials: v1::CreateAccessKeyAnswer,
    arn: String,
}

impl User {
    async fn of(node: &Node, name: &str) -> User {
        let request = v1::CreateAccessKeyRequest { principal: name.into(), ..Default::default() };
        let credentials = node.admin.create_access_key(request).await.unwrap();
        let account = AccessKeyId::parse(&credentials.access_key_id).unwrap().account;
        User { node: node.clone(), credentials, arn: format!("arn:aws:iam::{account}:user/{name}") }
    }

    /// Creates a principal without a role.
    async fn new(node: &Node, name: &str) -> User {
        let request = v1::CreatePrincipalRequest { name: name.into(), ..Default::default() };
        node.admin.create_principal(request).await.unwrap();
        User::of(node, name).await
    }

    async fn with_role(node: &Node, name: &str, role: &str) -> User {
        node.admin.colleague(name, role).await;
        User::of(node, name).await
    }

    async fn send(&self, operation: &str, body: Value) -> Reply {
        aws_client::send(&self.node, &self.credentials, operation, body).await
    }

    async fn ok(&self, operation: &str, body: Value) -> Value {
        self.send(operation, body).await.is(200).json()
    }

    /// Returns "ok" or the type of the error.
    async fn outcome(&self, operation: &str, body: Value) -> String {
        self.send(operation, body).await.json()["__type"].as_str().unwrap_or("ok").to_owned()
    }

    async fn encrypts(&self, key: &str, context: Value) -> bool {
        let body = json!({"KeyId": key, "Plaintext": "aGVsbG8=", "EncryptionContext": context});
        self.outcome("Encrypt", body).await == "ok"
    }

    /// Returns the ARN of another resource in the account.
    fn in_account(&self, resource: &str) -> String {
        format!("{}:{resource}", self.arn.rsplit_once(':').unwrap().0)
    }

    fn allow(&self, actions: Value) -> Value {
        json!({"Effect": "Allow", "Principal": {"AWS": self.arn}, "Action": actions, "Resource": "*"})
    }

    fn allow_root(&self) -> Value {
        with(
            self.allow("kms:*".into()),
            json!({"Sid": "Owner", "Principal": {"AWS": self.in_account("root")}}),
        )
    }

    fn grant(&self, key: &str, more: Value) -> Value {
        with(json!({"KeyId": key, "GranteePrincipal": self.arn, "Operations": ["Encrypt"]}), more)
    }

    async fn put(&self, key: &str, statements: Value) -> String {
        self.outcome("PutKeyPolicy", json!({"KeyId": key, "Policy": self.policy(statements)})).await
    }

    /// Adds the statement for the account's root to a single one for somebody else.
    fn policy(&self, statements: Value) -> String {
        let is_complete =
            statements.is_array() || statements["Principal"] == self.allow_root()["Principal"];
        policy(if is_complete { statements } else { json!([self.allow_root(), statements]) })
    }
}

fn with(mut object: Value, more: Value) -> Value {
    object.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    object
}

fn policy(statements: Value) -> String {
    format!("{:#}\n", json!({"Version": "2012-10-17", "Statement": statements}))
}

fn tenant(name: &str) -> Value {
    json!({"tenant": name})
}

/// Returns a node, the ID of its key `orders`, its Administrator and Manager, and a principal without a role.
async fn setup() -> (Node, String, User, User) {
    let node = Node::new().await;
    let key = node.admin.key("orders").await;
    let (admin, app) = (User::of(&node, "admin").await, User::new(&node, "app").await);
    (node, key, admin, app)
}

/// Lists the bindings that have a source, as `subject role actions`.
async fn bound(node: &Node) -> Vec<String> {
    let all = node.admin.list_bindings(Default::default()).await.unwrap().bindings;
    let line = |it: v1::Binding| {
        format!("{} {} {}", it.subject, it.role, it.restriction.unwrap().actions.join(","))
    };
    all.into_iter().filter(|it| !it.source.is_empty()).map(line).collect()
}

async fn approve_the_request(approvers: &[TestCaller]) {
    let mut open = approvers[0].list_approvals(Default::default()).await.unwrap().approvals;
    open.retain(|it| it.state != "executed");
    let [request] = &open[..] else { panic!("{open:?}") };
    for approver in approvers {
        approver
            .approve(v1::ApproveRequest { id: request.id.clone(), ..Default::default() })
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn grants_and_a_native_binding_exist_side_by_side() {
    let (node, key, admin, app) = setup().await;
    // Like Terraform, this sends the unused constraint as an empty map.
    let unused = json!({"EncryptionContextSubset": {}, "EncryptionContextEquals": {}});
    let constrained = |kind: &str, name| {
        app.grant(&key, json!({"Constraints": with(unused.clone(), json!({kind: tenant(name)}))}))
    };
    let subset = admin.ok("CreateGrant", constrained("EncryptionContextSubset", "a")).await;
    admin.ok("CreateGrant", constrained("EncryptionContextEquals", "b")).await;
    for (context, is_allowed) in [
        (tenant("a"), true),
        (json!({"tenant": "a", "row": "1"}), true),
        (tenant("b"), true),
        (json!({"tenant": "b", "row": "1"}), false),
        (tenant("c"), false),
        (json!({}), false),
    ] {
        assert_eq!(app.encrypts(&key, context.clone()).await, is_allowed, "{context}");
    }
    let context = vec![v1::ContextPair { name: "tenant".into(), value: "a".into() }];
    let check = v1::CheckRoleRequest {
        principal: "app".into(),
        action: "Encrypt".into(),
        key: key.clone(),
        context,
        on_instance: false,
    };
    let because = node.admin.check_role(check).await.unwrap().because;
    assert!(
        because.ends_with(&format!(
            "context; aws-grant:{} allows it",
            subset["GrantId"].as_str().unwrap()
        )),
        "{because}"
    );

    let scope = format!("key:{key}");
    let subject = Some(v1::bind_role_request::Subject::Principal("app".into()));
    let bind = v1::BindRoleRequest {
        role: "Reader".into(),
        subject,
        scope: scope.clone(),
        ..Default::default()
    };
    node.admin.bind_role(bind).await.unwrap();
    assert!(app.encrypts(&key, tenant("c")).await);
    let subject = Some(v1::unbind_role_request::Subject::Principal("app".into()));
    let unbind =
        v1::UnbindRoleRequest { role: "Reader".into(), subject, scope, ..Default::default() };
    node.admin.unbind_role(unbind.clone()).await.unwrap();
    let missing = node.admin.unbind_role(unbind).await.unwrap_err();
    assert!(conclave_api::testing::fact(&missing, "next").contains("aws-grant:"), "{missing:?}");

    let revoke = json!({"KeyId": key, "GrantId": subset["GrantId"]});
    admin.ok("RevokeGrant", revoke.clone()).await;
    assert_eq!(admin.outcome("RevokeGrant", revoke).await, NOT_FOUND);
    assert!(!app.encrypts(&key, tenant("a")).await && app.encrypts(&key, tenant("b")).await);
}

#[tokio::test]
async fn grants_read_back_in_pages_and_a_name_makes_them_idempotent() {
    let (node, key, admin, app) = setup().await;
    let given = json!({
        "Name": "shop/1", "GranteePrincipal": app.in_account("role/service/app"), "RetiringPrincipal": app.in_account("root"),
        "Operations": ["GenerateDataKey", "Decrypt"], "Constraints": {"EncryptionContextSubset": tenant("a")},
    });
    let create = async |more: &Value| admin.ok("CreateGrant", app.grant(&key, more.clone())).await;
    let (first, again) = (create(&given).await, create(&given).await);
    assert!(first["GrantId"] == again["GrantId"] && first["GrantToken"] != again["GrantToken"]);
    for other in [with(given.clone(), json!({"Operations": ["Decrypt"]})), json!({}), json!({})] {
        create(&other).await;
    }
    let listed =
        admin.ok("ListGrants", json!({"KeyId": key, "GrantId": first["GrantId"]})).await["Grants"]
            .take();
    assert_eq!(listed, json!([with(listed[0].clone(), given)]));

    let page = admin
        .ok("ListGrants", json!({"KeyId": key, "Limit": 3, "GranteePrincipal": app.arn}))
        .await;
    let rest = admin
        .ok("ListGrants", json!({"KeyId": key, "Limit": 1, "Marker": page["NextMarker"]}))
        .await;
    let ids = [&page, &rest]
        .into_iter()
        .flat_map(|it| it["Grants"].as_array().unwrap())
        .map(|it| it["GrantId"].to_string());
    assert_eq!(
        (ids.collect::<std::collections::BTreeSet<_>>().len(), &rest["Truncated"]),
        (4, &json!(false))
    );
    let elsewhere = json!({"KeyId": node.admin.key("other").await, "Marker": page["NextMarker"]});
    assert_eq!(admin.outcome("ListGrants", elsewhere).await, "InvalidMarkerException");
    assert_eq!(
        admin.ok("ListGrants", json!({"KeyId": key, "GranteePrincipal": admin.arn})).await["Grants"],
        json!([])
    );
    let retirable =
        admin.ok("ListRetirableGrants", json!({"RetiringPrincipal": app.in_account("root")})).await;
    assert_eq!(retirable["Grants"].as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn only_those_whom_a_grant_names_retire_it_without_a_role() {
    let (node, key, admin, app) = setup().await;
    let (retirer, outsider) =
        (User::new(&node, "retirer").await, User::new(&node, "outsider").await);
    let token = async |more| json!({"GrantToken": admin.ok("CreateGrant", app.grant(&key, more)).await["GrantToken"]});
    let of_retirer =
        token(json!({"RetiringPrincipal": retirer.arn, "Operations": ["Encrypt", "DescribeKey"]}))
            .await;
    for (who, count) in [(&retirer, 1), (&admin, 1), (&app, 0), (&outsider, 0)] {
        let listed = who.ok("ListRetirableGrants", json!({"RetiringPrincipal": retirer.arn})).await;
        assert_eq!(listed["Grants"].as_array().unwrap().len(), count, "{}", who.arn);
    }
    app.send("ListGrants", json!({"KeyId": key})).await.has(DENIED).has("ListAccess");
    // The advice repeats the key that the request names.
    let absent_key = request_id();
    let absent = json!({"KeyId": absent_key, "GrantId": request_id()});
    assert_eq!(
        outsider.send("RetireGrant", of_retirer.clone()).await.text(),
        outsider
            .send("RetireGrant", absent)
            .await
            .text()
            .replace(&absent_key, key.rsplit('/').next().unwrap())
    );
    assert_eq!(app.outcome("RetireGrant", of_retirer.clone()).await, DENIED);
    assert!(app.encrypts(&key, json!({})).await);
    // The second call repeats the first, whose response was lost.
    for _ in 0..2 {
        retirer.ok("RetireGrant", with(of_retirer.clone(), json!({"Note": "retry"}))).await;
    }
    app.ok("RetireGrant", token(json!({"Operations": ["Encrypt", "RetireGrant"]})).await).await;
    admin.ok("RetireGrant", token(json!({})).await).await;
    assert_eq!(bound(&node).await, [""; 0]);
    assert_eq!(
        admin.outcome("RetireGrant", json!({"GrantToken": "00"})).await,
        "InvalidGrantTokenException"
    );
}

#[tokio::test]
async fn a_grant_that_cannot_be_enforced_is_refused() {
    let (node, key, admin, app) = setup().await;
    let signer = node.admin.key_of("ed25519").await.unwrap();
    for (more, error) in [
        (json!({"Operations": ["Encrypt", "CreateGrant"]}), UNSUPPORTED),
        (json!({"Operations": ["ReEncryptFrom"]}), UNSUPPORTED),
        (json!({"Operations": ["GenerateDataKeyWithoutPlaintext"]}), UNSUPPORTED),
        (json!({"Operations": ["DeriveSharedSecret"]}), INVALID),
        (json!({"Operations": ["DisableKey"]}), INVALID),
        (json!({"Operations": ["RetireGrant"]}), INVALID),
        (json!({"Name": "a b"}), INVALID),
        (json!({"GranteePrincipal": "*"}), UNSUPPORTED),
        (json!({"GranteePrincipal": app.in_account("root")}), UNSUPPORTED),
        (json!({"GranteePrincipal": "arn:aws:iam::111122223333:user/app"}), UNSUPPORTED),
        (json!({"GranteePrincipal": app.in_account("user/nobody")}), "InvalidArnException"),
        (json!({"RetiringPrincipal": "app"}), "InvalidArnException"),
        (json!({"GranteePrincipal": admin.arn}), DENIED),
        (json!({"GranteeServicePrincipal": "s3.amazonaws.com"}), UNSUPPORTED),
        (json!({"Constraints": {"SourceArn": "arn:aws:s3:::bucket"}}), UNSUPPORTED),
        (
            json!({"Constraints": {"EncryptionContextSubset": tenant("a"), "EncryptionContextEquals": tenant("b")}}),
            INVALID,
        ),
        (
            json!({"KeyId": signer, "Operations": ["Sign"], "Constraints": {"EncryptionContextSubset": tenant("a")}}),
            INVALID,
        ),
    ] {
        assert_eq!(
            admin.outcome("CreateGrant", app.grant(&key, more.clone())).await,
            error,
            "{more}"
        );
    }
    node.admin.disable_key(TestCaller::of_key(&key)).await.unwrap();
    assert_eq!(admin.outcome("CreateGrant", app.grant(&key, json!({}))).await, "DisabledException");
    assert_eq!(bound(&node).await, [""; 0]);
}

#[tokio::test]
async fn a_grant_to_re_encrypt_reveals_no_plaintext() {
    let (_, key, admin, app) = setup().await;
    admin
        .ok("CreateGrant", app.grant(&key, json!({"Operations": ["ReEncryptFrom", "ReEncryptTo"]})))
        .await;
    let blob =
        admin.ok("Encrypt", json!({"KeyId": key, "Plaintext": "aGVsbG8="})).await["CiphertextBlob"]
            .take();
    app.ok("ReEncrypt", json!({"CiphertextBlob": blob, "DestinationKeyId": key})).await;
    assert_eq!(app.outcome("Decrypt", json!({"CiphertextBlob": blob})).await, DENIED);
}

#[tokio::test]
async fn a_policy_reads_back_as_written_and_replaces_only_its_own_bindings() {
    let (node, key, admin, app) = setup().await;
    let read = async || admin.ok("GetKeyPolicy", json!({"KeyId": key})).await["Policy"].take();
    let default = read().await;
    let granted =
        app.grant(&key, json!({"Constraints": {"EncryptionContextSubset": tenant("granted")}}));
    admin.ok("CreateGrant", granted).await;
    let for_tenants = |names: Value| {
        with(
            app.allow("kms:Encrypt".into()),
            json!({"Condition": {"StringEquals": {"kms:EncryptionContext:tenant": names}}}),
        )
    };
    let allowed = async || {
        let mut names = String::new();
        for name in ["a", "b", "c", "granted"] {
            names.extend(app.encrypts(&key, tenant(name)).await.then_some(name));
        }
        names
    };
    let statements =
        json!([app.allow_root(), for_tenants(json!(["a", "b"])), for_tenants("c".into())]);
    assert_eq!(admin.put(&key, statements.clone()).await, "ok");
    assert_eq!((read().await, allowed().await), (policy(statements).into(), "abcgranted".into()));
    assert_eq!(admin.put(&key, for_tenants("b".into())).await, "ok");
    assert_eq!(allowed().await, "bgranted");
    admin.ok("PutKeyPolicy", json!({"KeyId": key, "Policy": default})).await;
    assert_eq!(
        (read().await, allowed().await, bound(&node).await.len()),
        (default, "granted".into(), 1)
    );
}

#[tokio::test]
async fn statements_become_the_actions_that_aws_would_allow_on_this_key() {
    let (node, key, admin, app) = setup().await;
    let (signer, mac) = (
        node.admin.key_of("ed25519").await.unwrap(),
        node.admin.key_of("hmac-sha256").await.unwrap(),
    );
    let allow = |actions: &str| app.allow(actions.split(' ').collect());
    let condition = json!({"Condition": {"StringEquals": {"kms:encryptioncontext:tenant": "a"}}});
    for (key, statement, expected) in [
        (
            &key,
            allow("kms:Encrypt kms:Decrypt kms:ReEncrypt* kms:GenerateDataKey* kms:DescribeKey"),
            "Reader Encrypt,Decrypt,GetKey,Rewrap",
        ),
        (&key, allow("KMS:de?rypt"), "Reader Decrypt"),
        (&key, allow("kms:Get* kms:List* kms:Describe*"), "Manager GetKey,ListAccess,GetHistory"),
        (&key, allow("kms:RotateKeyOnDemand"), "Writer RotateKey"),
        (
            &key,
            allow("kms:*agResource kms:UpdateKeyDescription kms:DisableKey"),
            "Manager DisableKey,UpdateKey",
        ),
        (&key, allow("kms:DeriveSharedSecret kms:Decapsulate kms:Encapsulate kms:Sign"), ""),
        (
            &key,
            with(allow("kms:Decrypt kms:DescribeKey kms:DisableKey"), condition.clone()),
            "Reader Decrypt",
        ),
        (&signer, allow("kms:Verify kms:GenerateMac"), "Reader Verify"),
        (&signer, with(allow("kms:Sign"), condition.clone()), ""),
        (&mac, allow("kms:Sign kms:GetPublicKey"), ""),
    ] {
        assert_eq!(admin.put(key, statement.clone()).await, "ok", "{statement}");
        assert_eq!(
            bound(&node).await.concat().trim_start_matches("principal:app "),
            expected,
            "{statement}"
        );
        assert_eq!(admin.put(key, app.allow_root()).await, "ok");
    }
}

#[tokio::test]
async fn a_policy_that_bindings_cannot_express_is_refused_and_creates_no_key() {
    let (node, key, admin, app) = setup().await;
    let changed =
        |more| policy(json!([app.allow_root(), with(app.allow("kms:Decrypt".into()), more)]));
    let condition = |operator: &str, name: &str, value| {
        changed(json!({"Condition": {operator: {name: value}}}))
    };
    let actions = "* kms:* kms:Create* kms:CreateGrant kms:PutKeyPolicy kms:RevokeGrant kms:ReEncryptFrom kms:TagResource \
        kms:EnableKeyRotation kms:ScheduleKeyDeletion kms:CreateAlias kms:Decrpyt s3:GetObject";
    let unsupported = actions.split(' ').map(|it| changed(json!({"Action": it}))).chain([
        changed(json!({"Effect": "Deny"})),
        changed(json!({"NotAction": "kms:Encrypt"})),
        changed(json!({"Principal": "*"})),
        changed(json!({"Principal": {"AWS": [app.arn, "*"]}})),
        changed(json!({"Principal": {"AWS": "111122223333"}})),
        changed(json!({"Principal": {"Service": "s3.amazonaws.com"}})),
        changed(json!({"Resource": app.in_account(&format!("key/{}", request_id())).replace(":iam::", ":kms:eu-west-1:")})),
        condition("StringLike", "kms:EncryptionContext:tenant", "a*"),
        condition("Bool", "kms:GrantIsForAWSResource", "false"),
        condition("Bool", "aws:MultiFactorAuthPresent", "true"),
        condition("StringEquals", "kms:ViaService", "s3"),
        condition("StringEquals", "kms:EncryptionContext:tenant", "${aws:username}"),
        policy(with(app.allow_root(), json!({"Action": "kms:Encrypt"}))),
        policy(app.allow("kms:Decrypt".into())),
    ]);
    let malformed = [
        policy(json!([])),
        changed(json!({"Resource": null})),
        changed(json!({"Principal": {"AWS": app.in_account("user/nobody")}})),
        changed(json!({})).replace("\"Effect\"", "\"Effect\": \"Deny\", \"Effect\""),
    ];
    let too_large = [
        changed(json!({"Sid": "a".repeat(32_768)})),
        changed(json!({"Principal": {"AWS": vec![&app.arn; 101]}})),
    ];
    let cases = unsupported.map(|it| (it, UNSUPPORTED)).chain(malformed.map(|it| (it, MALFORMED)));
    for (text, error) in cases.chain(too_large.map(|it| (it, INVALID))) {
        for operation in ["PutKeyPolicy", "CreateKey"] {
            assert_eq!(
                admin.outcome(operation, json!({"KeyId": key, "Policy": text})).await,
                error,
                "{operation} {text}"
            );
        }
    }
    let importing = json!({"Origin": "EXTERNAL", "Policy": changed(json!({"Action": "kms:RotateKeyOnDemand"}))});
    assert_eq!(admin.outcome("CreateKey", importing).await, UNSUPPORTED);
    assert_eq!(admin.ok("ListKeys", json!({})).await["Keys"].as_array().unwrap().len(), 1);
    assert_eq!(bound(&node).await, [""; 0]);
}

#[tokio::test]
async fn a_policy_names_administrators_who_have_the_role_and_does_not_replace_that_role() {
    let (node, key, admin, _) = setup().await;
    let manager = User::with_role(&node, "mary", "Manager").await;
    let writer = User::with_role(&node, "walt", "Writer").await;
    let administration =
        json!(["kms:Create*", "kms:Enable*", "kms:Put*", "kms:Delete*", "kms:ScheduleKeyDeletion"]);

    assert_eq!(admin.put(&key, manager.allow(administration.clone())).await, "ok");
    assert_eq!(bound(&node).await, ["principal:mary Manager EnableKey"]);

    for actions in [administration, "kms:*".into()] {
        for operation in ["PutKeyPolicy", "CreateKey"] {
            let naming = |user: &User| json!({"KeyId": key, "Policy": user.policy(user.allow(actions.clone()))});
            admin.ok(operation, naming(&manager)).await;
            admin.send(operation, naming(&writer)).await.has(UNSUPPORTED).has("--principal walt");
        }
    }

    let given = bound(&node).await.concat();
    for action in ["BindRole", "DeleteKey", "SetKeyPolicy", "ManageAliases"] {
        assert!(!given.contains(action), "{given}");
    }
}

#[tokio::test]
async fn a_statement_for_calls_from_aws_services_allows_nothing() {
    let (node, key, admin, app) = setup().await;

    for value in [json!(true), json!("true"), json!(["true"])] {
        let condition = json!({"Condition": {"Bool": {"kms:GrantIsForAWSResource": value}}});
        let statement = app.allow(json!(["kms:CreateGrant", "kms:ListGrants", "kms:Encrypt"]));

        assert_eq!(admin.put(&key, with(statement, condition.clone())).await, "ok");
        assert_eq!(bound(&node).await, [""; 0]);
        assert_eq!(admin.put(&key, with(app.allow_root(), condition)).await, UNSUPPORTED);
    }
}

#[tokio::test]
async fn without_the_right_to_grant_only_the_default_policy_is_accepted() {
    let (node, key, admin, app) = setup().await;
    let (reader, writer) = (
        User::with_role(&node, "rita", "Reader").await,
        User::with_role(&node, "walt", "Writer").await,
    );
    let default = reader.ok("GetKeyPolicy", json!({"KeyId": key})).await["Policy"].take();
    let (put_default, index) = (
        json!({"KeyId": key, "Policy": format!(" {}", default.as_str().unwrap())}),
        node.cluster.index(),
    );
    reader.ok("PutKeyPolicy", put_default.clone()).await;
    assert_eq!(node.cluster.index(), index);

    let own_sid = policy(app.allow_root());
    let made = writer.ok("CreateKey", json!({"Policy": own_sid})).await;
    assert_eq!(
        writer.ok("GetKeyPolicy", json!({"KeyId": made["KeyMetadata"]["Arn"]})).await["Policy"],
        own_sid
    );
    let unknown = with(
        app.allow("kms:Decrypt".into()),
        json!({"Principal": {"AWS": app.in_account("user/nobody")}}),
    );
    for statement in [app.allow("kms:Decrypt".into()), writer.allow("kms:*".into()), unknown] {
        writer
            .send("CreateKey", json!({"Policy": app.policy(statement.clone())}))
            .await
            .has(DENIED)
            .has("BindRole");
        assert_eq!(writer.put(&key, statement).await, DENIED);
    }
    assert_eq!(writer.outcome("CreateGrant", app.grant(&key, json!({}))).await, DENIED);
    assert_eq!(admin.ok("ListKeys", json!({})).await["Keys"].as_array().unwrap().len(), 2);

    assert_eq!(admin.put(&key, app.allow("kms:Encrypt".into())).await, "ok");
    assert_eq!(reader.outcome("PutKeyPolicy", put_default).await, DENIED);
    assert_eq!(reader.outcome("GetKeyPolicy", json!({"KeyId": key})).await, DENIED);
    assert!(app.encrypts(&key, json!({})).await);
}

#[tokio::test]
async fn nobody_gains_rights_from_their_own_policy_or_grants_more_than_they_hold() {
    let (node, key, admin, app) = setup().await;
    let (root, lead) =
        (User::with_role(&node, "root", "Administrator").await, User::new(&node, "lead").await);
    assert_eq!(root.put(&key, root.allow("kms:*".into())).await, "ok");
    assert!(!root.encrypts(&key, json!({})).await && bound(&node).await.is_empty());
    // An author keeps what somebody else's policy has allowed.
    for author in [&admin, &root] {
        assert_eq!(author.put(&key, root.allow("kms:Encrypt".into())).await, "ok");
        assert!(root.encrypts(&key, json!({})).await);
    }

    let context = vec![v1::ContextPair { name: "tenant".into(), value: "a".into() }];
    let request = v1::BindNarrowedRoleRequest {
        role: "Manager".into(),
        subject: Some(v1::bind_narrowed_role_request::Subject::Principal("lead".into())),
        scope: format!("key:{key}"),
        restriction: Some(v1::Restriction {
            actions: vec!["BindRole".into(), "Encrypt".into()],
            context,
            exact_context: false,
        }),
        ..Default::default()
    };
    node.admin.bind_narrowed_role(request).await.unwrap();
    let of = |name| json!({"Constraints": {"EncryptionContextSubset": tenant(name)}});
    for (more, outcome) in [
        (of("a"), "ok"),
        (of("b"), DENIED),
        (json!({}), DENIED),
        (with(of("a"), json!({"Operations": ["Decrypt"]})), DENIED),
    ] {
        assert_eq!(
            lead.outcome("CreateGrant", app.grant(&key, more.clone())).await,
            outcome,
            "{more}"
        );
    }
    let wider = admin.ok("CreateGrant", app.grant(&key, json!({}))).await;
    assert_eq!(
        lead.outcome("RevokeGrant", json!({"KeyId": key, "GrantId": wider["GrantId"]})).await,
        DENIED
    );
    assert_eq!(lead.put(&key, app.allow_root()).await, DENIED);

    // Naming an owner who has the role would still give them bindings that outlast it.
    assert_eq!(admin.put(&key, app.allow_root()).await, "ok");
    assert_eq!(lead.put(&key, admin.allow("kms:*".into())).await, DENIED);
}

#[tokio::test]
async fn grants_and_policies_wait_for_the_approvals_of_a_binding() {
    // A policy on decryption guards them too, since a principal that may decrypt can ask and vote.
    for guarded in ["BindRole", "Decrypt"] {
        let (node, key, admin, app) = setup().await;
        let approvers = [
            node.admin.colleague("mary", "Manager").await,
            node.admin.colleague("nina", "Manager").await,
        ];
        node.admin.guard(guarded).await;
        let named =
            app.grant(&key, json!({"Name": "one", "Operations": ["Decrypt", "RetireGrant"]}));
        let text = app.policy(app.allow("kms:Decrypt".into()));
        let key_count =
            async || admin.ok("ListKeys", json!({})).await["Keys"].as_array().unwrap().len();
        let changes = [
            ("CreateGrant", named.clone(), 2),
            ("PutKeyPolicy", json!({"KeyId": key, "Policy": text}), 2),
            ("CreateKey", json!({"Policy": text}), 1),
        ];
        for (done, (operation, body, attempts)) in changes.into_iter().enumerate() {
            for _ in 0..attempts {
                admin.send(operation, body.clone()).await.has("APPROVAL_REQUIRED");
            }
            assert_eq!(
                (bound(&node).await.len(), key_count().await),
                (done, 1),
                "{guarded} {operation}"
            );
            approve_the_request(&approvers).await;
        }
        assert_eq!((bound(&node).await.len(), key_count().await), (3, 2));
        admin.ok("CreateKey", json!({"Policy": policy(app.allow_root())})).await;
        let token = admin.ok("CreateGrant", named).await["GrantToken"].take();
        app.ok("RetireGrant", json!({"GrantToken": token})).await;
    }
}

#[tokio::test]
async fn the_native_api_cannot_delegate_granting_either() {
    let (node, key, ..) = setup().await;
    for actions in [vec!["BindRole".to_owned()], vec!["PurgeKey".to_owned()], Vec::new()] {
        let allowance =
            Some(v1::Allowance { principal: "app".into(), actions, ..Default::default() });
        let request = v1::CreateGrantRequest { key: key.clone(), allowance, ..Default::default() };
        assert_eq!(
            reason(&node.admin.create_grant(request).await.unwrap_err()),
            "INVALID_ARGUMENT"
        );
    }
}

#[tokio::test]
async fn the_arn_of_a_service_does_not_name_the_cluster_s_principal_of_that_name() {
    let node = Node::new().await;
    let key = node.admin.key("orders").await;
    let admin = User::of(&node, "admin").await;
    let (namesake, service) =
        (User::new(&node, "app").await, User::new(&node, "default/app").await);

    let grantee = admin.in_account("user/default+app");
    admin
        .ok(
            "CreateGrant",
            json!({"KeyId": key, "GranteePrincipal": grantee, "Operations": ["Encrypt"]}),
        )
        .await;
    assert!(service.encrypts(&key, json!({})).await);
    assert!(!namesake.encrypts(&key, json!({})).await);
}
