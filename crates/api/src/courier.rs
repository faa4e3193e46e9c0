//! The transport interface for notifications. Its implementation knows the mail server and the allowed destinations.

use conclave_core::replica::BoxFuture;
use std::sync::Arc;

/// A mail to one recipient.
#[derive(Clone, Debug)]
pub struct MailNotification {
    /// The recipient's address.
    pub to: String,
    /// The subject.
    pub subject: String,
    /// The message body, wrapped to fewer than 80 characters per line.
    pub text: String,
    /// The message id. It is stable across retries, so that mail clients can hide duplicates.
    pub id: String,
}

/// A signed webhook request in the Standard Webhooks format.
#[derive(Clone, Debug)]
pub struct WebhookRequest {
    /// The destination URL. It may contain a secret.
    pub url: String,
    /// The message id. It is stable across retries, so that receivers can drop duplicates.
    pub id: String,
    /// The send time, in seconds since the Unix epoch.
    pub sent_s: u64,
    /// The signature of the message, in base64.
    pub signature: String,
    /// The JSON request body.
    pub body: String,
}

/// Delivers notifications by mail and webhook.
pub trait NotificationTransport: Send + Sync {
    /// Submits a mail to the mail server.
    fn mail(&self, mail: MailNotification) -> BoxFuture<'_, Result<(), String>>;

    /// Sends a request to a webhook.
    fn post(&self, post: WebhookRequest) -> BoxFuture<'_, Result<(), String>>;

    /// Checks that the configuration allows subscriptions to send mail to this address.
    fn permits_mail(&self, address: &str) -> Result<(), String>;

    /// Checks that the configuration allows webhook requests to this URL.
    fn permits(&self, url: String) -> BoxFuture<'_, Result<(), String>>;
}

/// The node's notification transport; `None` if the node sends no notifications.
#[derive(Clone, Default)]
pub struct NotificationTransportHandle(pub Option<Arc<dyn NotificationTransport>>);

impl std::fmt::Debug for NotificationTransportHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Notices")
    }
}
