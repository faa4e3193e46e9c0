//! Access control calls: principals, credentials, tokens and role bindings.

use conclave_proto::{rpc, v1};

use crate::client::Client;
use crate::error::Error;
use crate::pagination::PAGE;

/// Calls of `conclave.v1.Access`. All of them accept a principal by name or by id.
impl Client {
    /// Creates a principal.
    ///
    /// # Errors
    /// `ALREADY_EXISTS`, `INVALID_ARGUMENT`, or an error common to all calls.
    pub async fn create_principal(
        &self,
        request: v1::CreatePrincipalRequest,
    ) -> Result<v1::PrincipalAnswer, Error> {
        self.change::<rpc::CreatePrincipal>(request).await
    }

    /// Returns a principal, looked up by name or id.
    ///
    /// # Errors
    /// `NOT_FOUND`, or an error common to all calls.
    pub async fn get_principal(&self, principal: &str) -> Result<v1::PrincipalAnswer, Error> {
        let request = v1::GetPrincipalRequest { principal: principal.to_owned() };
        self.call::<rpc::GetPrincipal>(request).await
    }

    /// Lists one page of principals.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT` for an invalid limit or cursor, or an error common to all calls.
    pub async fn list_principals(
        &self,
        request: v1::ListPrincipalsRequest,
    ) -> Result<v1::ListPrincipalsAnswer, Error> {
        self.call::<rpc::ListPrincipals>(request).await
    }

    /// Sets or clears the email address of a principal.
    ///
    /// # Errors
    /// `NOT_FOUND`, `INVALID_ARGUMENT`, or an error common to all calls.
    pub async fn update_principal(
        &self,
        request: v1::UpdatePrincipalRequest,
    ) -> Result<v1::PrincipalAnswer, Error> {
        self.change::<rpc::UpdatePrincipal>(request).await
    }

    /// Disables a principal, so that all of its credentials are rejected.
    ///
    /// # Errors
    /// `NOT_FOUND`, or an error common to all calls.
    pub async fn disable_principal(
        &self,
        request: v1::PrincipalRequest,
    ) -> Result<v1::PrincipalAnswer, Error> {
        self.change::<rpc::DisablePrincipal>(request).await
    }

    /// Adds a principal to a group.
    ///
    /// # Errors
    /// `NOT_FOUND`, `INVALID_ARGUMENT`, or an error common to all calls.
    pub async fn add_to_group(
        &self,
        request: v1::GroupRequest,
    ) -> Result<v1::PrincipalAnswer, Error> {
        self.change::<rpc::AddToGroup>(request).await
    }

    /// Removes a principal from a group.
    ///
    /// # Errors
    /// `NOT_FOUND`, or an error common to all calls.
    pub async fn remove_from_group(
        &self,
        request: v1::GroupRequest,
    ) -> Result<v1::PrincipalAnswer, Error> {
        self.change::<rpc::RemoveFromGroup>(request).await
    }

    /// Adds a credential to a principal: a client certificate SAN, the subject of an issuer's JWTs, or a key that signs
    /// approvals.
    ///
    /// # Errors
    /// `ALREADY_EXISTS`, `NOT_FOUND`, `FEATURE_LEVEL`, `INVALID_ARGUMENT`, or an error common to all calls.
    pub async fn add_credential(
        &self,
        request: v1::AddCredentialRequest,
    ) -> Result<v1::PrincipalAnswer, Error> {
        self.change::<rpc::AddCredential>(request).await
    }

    /// Revokes a credential immediately. For tokens, use [`Client::revoke_token`].
    ///
    /// # Errors
    /// `NOT_FOUND`, or an error common to all calls.
    pub async fn revoke_credential(
        &self,
        request: v1::RevokeCredentialRequest,
    ) -> Result<v1::PrincipalAnswer, Error> {
        self.change::<rpc::RevokeCredential>(request).await
    }

    /// Trusts the JWTs of an issuer, replacing any issuer with the same name.
    ///
    /// # Errors
    /// `ALREADY_EXISTS` for a duplicate URL, `FEATURE_LEVEL`, `INVALID_ARGUMENT`, or an error common to all calls.
    pub async fn add_issuer(
        &self,
        request: v1::AddIssuerRequest,
    ) -> Result<v1::IssuerAnswer, Error> {
        self.change::<rpc::AddIssuer>(request).await
    }

    /// Lists the trusted JWT issuers.
    ///
    /// # Errors
    /// Only the errors common to all calls.
    pub async fn list_issuers(&self) -> Result<v1::ListIssuersAnswer, Error> {
        self.call::<rpc::ListIssuers>(v1::ListIssuersRequest {}).await
    }

    /// Removes an issuer, so that its JWTs are no longer trusted.
    ///
    /// # Errors
    /// `NOT_FOUND`, or an error common to all calls.
    pub async fn remove_issuer(
        &self,
        request: v1::RemoveIssuerRequest,
    ) -> Result<v1::IssuerAnswer, Error> {
        self.change::<rpc::RemoveIssuer>(request).await
    }

    /// Creates a token. Only the first response contains the secret; a retry of the request does not.
    ///
    /// # Errors
    /// `NOT_FOUND`, `INVALID_ARGUMENT`, or an error common to all calls.
    pub async fn create_token(
        &self,
        request: v1::CreateTokenRequest,
    ) -> Result<v1::CreateTokenAnswer, Error> {
        self.change::<rpc::CreateToken>(request).await
    }

    /// Renews this client's token with a new secret and a later expiry. Only the first response contains the secret.
    /// The old secret stays valid for another hour.
    ///
    /// # Errors
    /// `UNAUTHENTICATED` without a token, `FEATURE_LEVEL`, `INVALID_ARGUMENT`, or an error common to all calls.
    pub async fn renew_token(
        &self,
        request: v1::RenewTokenRequest,
    ) -> Result<v1::CreateTokenAnswer, Error> {
        self.change::<rpc::RenewToken>(request).await
    }

    /// Starts a session. Only the first response contains the session token.
    ///
    /// # Errors
    /// `UNAUTHENTICATED` if called with a session token, `FEATURE_LEVEL`, or an error common to all calls.
    pub async fn sign_in(
        &self,
        request: v1::SignInRequest,
    ) -> Result<v1::CreateTokenAnswer, Error> {
        self.change::<rpc::SignIn>(request).await
    }

    /// Ends one of the caller's sessions.
    ///
    /// # Errors
    /// `NOT_FOUND`, or an error common to all calls.
    pub async fn sign_out(&self, request: v1::SignOutRequest) -> Result<v1::TokenAnswer, Error> {
        self.change::<rpc::SignOut>(request).await
    }

    /// Returns the caller's identity and its permissions in a scope such as `cluster` or `key:orders`.
    ///
    /// # Errors
    /// `NOT_FOUND`, `INVALID_ARGUMENT`, or an error common to all calls.
    pub async fn list_permissions(&self, scope: &str) -> Result<v1::ListPermissionsAnswer, Error> {
        let request = v1::ListPermissionsRequest { scope: scope.to_owned() };
        self.call::<rpc::ListPermissions>(request).await
    }

    /// Lists the tokens of `principal`, or all tokens if it is `None`.
    ///
    /// # Errors
    /// `NOT_FOUND`, or an error common to all calls.
    pub async fn list_tokens(&self, principal: Option<&str>) -> Result<Vec<v1::Token>, Error> {
        let principal = principal.unwrap_or_default();
        let request =
            |cursor| v1::ListTokensRequest { principal: principal.to_owned(), limit: PAGE, cursor };
        let mut tokens = Vec::new();
        let take = |page: v1::ListTokensAnswer| {
            tokens.extend(page.tokens);
            page.next_cursor
        };
        self.each_page::<rpc::ListTokens>(request, take).await?;
        tokens.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(tokens)
    }

    /// Lists one page of tokens.
    ///
    /// # Errors
    /// `NOT_FOUND`, `INVALID_ARGUMENT`, or an error common to all calls.
    pub async fn list_tokens_page(
        &self,
        request: v1::ListTokensRequest,
    ) -> Result<v1::ListTokensAnswer, Error> {
        self.call::<rpc::ListTokens>(request).await
    }

    /// Revokes a token immediately.
    ///
    /// # Errors
    /// `NOT_FOUND`, or an error common to all calls.
    pub async fn revoke_token(
        &self,
        request: v1::RevokeTokenRequest,
    ) -> Result<v1::TokenAnswer, Error> {
        self.change::<rpc::RevokeToken>(request).await
    }

    /// Binds a role to a principal or a group.
    ///
    /// # Errors
    /// `NOT_FOUND`, `INVALID_ARGUMENT`, `PERMISSION_DENIED`, or an error common to all calls.
    pub async fn bind_role(
        &self,
        request: v1::BindRoleRequest,
    ) -> Result<v1::BindingAnswer, Error> {
        self.change::<rpc::BindRole>(request).await
    }

    /// Removes a role binding.
    ///
    /// # Errors
    /// `NOT_FOUND`, `PERMISSION_DENIED`, or an error common to all calls.
    pub async fn unbind_role(
        &self,
        request: v1::UnbindRoleRequest,
    ) -> Result<v1::BindingAnswer, Error> {
        self.change::<rpc::UnbindRole>(request).await
    }

    /// Lists all role bindings.
    ///
    /// # Errors
    /// Only the errors common to all calls.
    pub async fn list_bindings(&self) -> Result<Vec<v1::Binding>, Error> {
        let request = |cursor| v1::ListBindingsRequest { limit: PAGE, cursor };
        let mut bindings = Vec::new();
        let take = |page: v1::ListBindingsAnswer| {
            bindings.extend(page.bindings);
            page.next_cursor
        };
        self.each_page::<rpc::ListBindings>(request, take).await?;
        if bindings.len() > PAGE as usize {
            // Each page is grouped by subject; restore that grouping across pages.
            bindings.sort_by(|a, b| a.subject.cmp(&b.subject));
        }
        Ok(bindings)
    }

    /// Lists one page of role bindings.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT`, or an error common to all calls.
    pub async fn list_bindings_page(
        &self,
        request: v1::ListBindingsRequest,
    ) -> Result<v1::ListBindingsAnswer, Error> {
        self.call::<rpc::ListBindings>(request).await
    }

    /// Checks whether a principal may perform an action (for example `Encrypt`), and returns the reason.
    ///
    /// # Errors
    /// `NOT_FOUND`, `INVALID_ARGUMENT` for an unknown action, or an error common to all calls.
    pub async fn check_role(
        &self,
        request: v1::CheckRoleRequest,
    ) -> Result<v1::CheckRoleAnswer, Error> {
        self.call::<rpc::CheckRole>(request).await
    }
}
