//! The mail server and the webhooks of a simulated node.

use conclave_core::ports::BoxFuture;
use conclave_service::ports::{
    DeliveryError, MailNotification, NotificationTransport, WebhookRequest,
};

/// Permits every destination, so that clients can subscribe, and discards the notifications.
pub(super) struct DiscardingTransport;

impl NotificationTransport for DiscardingTransport {
    fn mail(&self, _: MailNotification) -> BoxFuture<'_, Result<(), DeliveryError>> {
        Box::pin(async { Ok(()) })
    }

    fn post(&self, _: WebhookRequest) -> BoxFuture<'_, Result<(), DeliveryError>> {
        Box::pin(async { Ok(()) })
    }

    fn permits_mail(&self, _: &str) -> Result<(), String> {
        Ok(())
    }

    fn permits(&self, _: String) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }
}
