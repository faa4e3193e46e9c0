//! Who may do what: principals, tokens, role bindings.

use conclave_proto::{rpc, v1};

use crate::client::Client;
use crate::error::Error;
use crate::pages::PAGE;

/// Calls of `conclave.v1.Access`. A principal is given by name or id everywhere.
impl Client {
    /// Creates a principal.
    ///
    /// # Errors
    /// `ALREADY_EXISTS`, `INVALID_ARGUMENT`; what every call may meet.
    pub async fn create_principal(
        &self,
        request: v1::CreatePrincipalRequest,
    ) -> Result<v1::PrincipalAnswer, Error> {
        self.change::<rpc::CreatePrincipal>(request).await
    }

    /// Shows a principal.
    ///
    /// # Errors
    /// `NOT_FOUND`; what every call may meet.
    pub async fn get_principal(&self, principal: &str) -> Result<v1::PrincipalAnswer, Error> {
        let request = v1::GetPrincipalRequest { principal: principal.to_owned() };
        self.call::<rpc::GetPrincipal>(request).await
    }

    /// Lists one page of principals.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT` for a wrong limit or cursor; what every call may meet.
    pub async fn list_principals(
        &self,
        request: v1::ListPrincipalsRequest,
    ) -> Result<v1::ListPrincipalsAnswer, Error> {
        self.call::<rpc::ListPrincipals>(request).await
    }

    /// Gives a principal another mail address, or none.
    ///
    /// # Errors
    /// `NOT_FOUND`, `INVALID_ARGUMENT`; what every call may meet.
    pub async fn update_principal(
        &self,
        request: v1::UpdatePrincipalRequest,
    ) -> Result<v1::PrincipalAnswer, Error> {
        self.change::<rpc::UpdatePrincipal>(request).await
    }

    /// Stops all credentials of a principal.
    ///
    /// # Errors
    /// `NOT_FOUND`; what every call may meet.
    pub async fn disable_principal(
        &self,
        request: v1::PrincipalRequest,
    ) -> Result<v1::PrincipalAnswer, Error> {
        self.change::<rpc::DisablePrincipal>(request).await
    }

    /// Puts a principal into a group.
    ///
    /// # Errors
    /// `NOT_FOUND`, `INVALID_ARGUMENT`; what every call may meet.
    pub async fn add_to_group(
        &self,
        request: v1::GroupRequest,
    ) -> Result<v1::PrincipalAnswer, Error> {
        self.change::<rpc::AddToGroup>(request).await
    }

    /// Takes a principal out of a group.
    ///
    /// # Errors
    /// `NOT_FOUND`; what every call may meet.
    pub async fn remove_from_group(
        &self,
        request: v1::GroupRequest,
    ) -> Result<v1::PrincipalAnswer, Error> {
        self.change::<rpc::RemoveFromGroup>(request).await
    }

    /// Adds something that stands for a principal: certificates, the subject of an issuer's JWTs, or a key that signs
    /// approvals.
    ///
    /// # Errors
    /// `ALREADY_EXISTS`, `NOT_FOUND`, `FEATURE_LEVEL`, `INVALID_ARGUMENT`; what every call may meet.
    pub async fn add_credential(
        &self,
        request: v1::AddCredentialRequest,
    ) -> Result<v1::PrincipalAnswer, Error> {
        self.change::<rpc::AddCredential>(request).await
    }

    /// Ends a credential at once; tokens are ended by [`Client::revoke_token`].
    ///
    /// # Errors
    /// `NOT_FOUND`; what every call may meet.
    pub async fn revoke_credential(
        &self,
        request: v1::RevokeCredentialRequest,
    ) -> Result<v1::PrincipalAnswer, Error> {
        self.change::<rpc::RevokeCredential>(request).await
    }

    /// Believes the JWTs of an issuer; replaces the one with this name.
    ///
    /// # Errors
    /// `ALREADY_EXISTS` for its URL, `FEATURE_LEVEL`, `INVALID_ARGUMENT`; what every call may meet.
    pub async fn add_issuer(
        &self,
        request: v1::AddIssuerRequest,
    ) -> Result<v1::IssuerAnswer, Error> {
        self.change::<rpc::AddIssuer>(request).await
    }

    /// Lists the issuers whose JWTs are believed.
    ///
    /// # Errors
    /// What every call may meet.
    pub async fn list_issuers(&self) -> Result<v1::ListIssuersAnswer, Error> {
        self.call::<rpc::ListIssuers>(v1::ListIssuersRequest {}).await
    }

    /// Believes the JWTs of an issuer no more.
    ///
    /// # Errors
    /// `NOT_FOUND`; what every call may meet.
    pub async fn remove_issuer(
        &self,
        request: v1::RemoveIssuerRequest,
    ) -> Result<v1::IssuerAnswer, Error> {
        self.change::<rpc::RemoveIssuer>(request).await
    }

    /// Makes a token. The answer holds the token once; a repeat of the request does not.
    ///
    /// # Errors
    /// `NOT_FOUND`, `INVALID_ARGUMENT`; what every call may meet.
    pub async fn create_token(
        &self,
        request: v1::CreateTokenRequest,
    ) -> Result<v1::CreateTokenAnswer, Error> {
        self.change::<rpc::CreateToken>(request).await
    }

    /// Gives the token that this client shows a new secret and a later end. The answer holds the secret once; the old one
    /// works for another hour.
    ///
    /// # Errors
    /// `UNAUTHENTICATED` without a token, `FEATURE_LEVEL`, `INVALID_ARGUMENT`; what every call may meet.
    pub async fn renew_token(
        &self,
        request: v1::RenewTokenRequest,
    ) -> Result<v1::CreateTokenAnswer, Error> {
        self.change::<rpc::RenewToken>(request).await
    }

    /// Begins a session. The answer holds its token once.
    ///
    /// # Errors
    /// `UNAUTHENTICATED` with a session, `FEATURE_LEVEL`; what every call may meet.
    pub async fn sign_in(
        &self,
        request: v1::SignInRequest,
    ) -> Result<v1::CreateTokenAnswer, Error> {
        self.change::<rpc::SignIn>(request).await
    }

    /// Ends a session of the caller.
    ///
    /// # Errors
    /// `NOT_FOUND`; what every call may meet.
    pub async fn sign_out(&self, request: v1::SignOutRequest) -> Result<v1::TokenAnswer, Error> {
        self.change::<rpc::SignOut>(request).await
    }

    /// Says who the caller is, and what it may do in a scope such as `cluster` or `key:orders`.
    ///
    /// # Errors
    /// `NOT_FOUND`, `INVALID_ARGUMENT`; what every call may meet.
    pub async fn list_permissions(&self, scope: &str) -> Result<v1::ListPermissionsAnswer, Error> {
        let request = v1::ListPermissionsRequest { scope: scope.to_owned() };
        self.call::<rpc::ListPermissions>(request).await
    }

    /// Lists tokens, of one principal or of all.
    ///
    /// # Errors
    /// `NOT_FOUND`; what every call may meet.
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
    /// `NOT_FOUND`, `INVALID_ARGUMENT`; what every call may meet.
    pub async fn list_tokens_page(
        &self,
        request: v1::ListTokensRequest,
    ) -> Result<v1::ListTokensAnswer, Error> {
        self.call::<rpc::ListTokens>(request).await
    }

    /// Ends a token at once.
    ///
    /// # Errors
    /// `NOT_FOUND`; what every call may meet.
    pub async fn revoke_token(
        &self,
        request: v1::RevokeTokenRequest,
    ) -> Result<v1::TokenAnswer, Error> {
        self.change::<rpc::RevokeToken>(request).await
    }

    /// Binds a role to a principal or a group.
    ///
    /// # Errors
    /// `NOT_FOUND`, `INVALID_ARGUMENT`, `PERMISSION_DENIED`; what every call may meet.
    pub async fn bind_role(
        &self,
        request: v1::BindRoleRequest,
    ) -> Result<v1::BindingAnswer, Error> {
        self.change::<rpc::BindRole>(request).await
    }

    /// Ends a role binding.
    ///
    /// # Errors
    /// `NOT_FOUND`, `PERMISSION_DENIED`; what every call may meet.
    pub async fn unbind_role(
        &self,
        request: v1::UnbindRoleRequest,
    ) -> Result<v1::BindingAnswer, Error> {
        self.change::<rpc::UnbindRole>(request).await
    }

    /// Lists all role bindings.
    ///
    /// # Errors
    /// What every call may meet.
    pub async fn list_bindings(&self) -> Result<Vec<v1::Binding>, Error> {
        let request = |cursor| v1::ListBindingsRequest { limit: PAGE, cursor };
        let mut bindings = Vec::new();
        let take = |page: v1::ListBindingsAnswer| {
            bindings.extend(page.bindings);
            page.next_cursor
        };
        self.each_page::<rpc::ListBindings>(request, take).await?;
        if bindings.len() > PAGE as usize {
            // Keeps the bindings of a subject together, as they are within a page.
            bindings.sort_by(|a, b| a.subject.cmp(&b.subject));
        }
        Ok(bindings)
    }

    /// Lists one page of role bindings.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT`; what every call may meet.
    pub async fn list_bindings_page(
        &self,
        request: v1::ListBindingsRequest,
    ) -> Result<v1::ListBindingsAnswer, Error> {
        self.call::<rpc::ListBindings>(request).await
    }

    /// Whether a principal may perform an action (for example `Encrypt`), and why or why not.
    ///
    /// # Errors
    /// `NOT_FOUND`, `INVALID_ARGUMENT` for an unknown action; what every call may meet.
    pub async fn check_role(
        &self,
        request: v1::CheckRoleRequest,
    ) -> Result<v1::CheckRoleAnswer, Error> {
        self.call::<rpc::CheckRole>(request).await
    }
}
