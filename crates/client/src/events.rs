//! Who is told of what happens.

use conclave_proto::{rpc, v1};

use crate::client::Client;
use crate::error::Error;
use crate::pages::PAGE;

/// Calls of `conclave.v1.Events`.
impl Client {
    /// Has a webhook or a mail address told of events: of what the caller may know.
    ///
    /// # Errors
    /// `ALREADY_EXISTS`, `INVALID_ARGUMENT` also for an address that the configuration of the nodes does not allow,
    /// `SEALED`; what every call may meet.
    pub async fn add_subscription(
        &self,
        request: v1::AddSubscriptionRequest,
    ) -> Result<v1::SubscriptionAnswer, Error> {
        self.change::<rpc::AddSubscription>(request).await
    }

    /// Lists the subscriptions of the caller; all, if it manages principals.
    ///
    /// # Errors
    /// What every call may meet.
    pub async fn list_subscriptions(&self) -> Result<v1::ListSubscriptionsAnswer, Error> {
        let request = |cursor| v1::ListSubscriptionsRequest { limit: PAGE, cursor };
        let mut all = v1::ListSubscriptionsAnswer::default();
        let take = |page: v1::ListSubscriptionsAnswer| {
            all.subscriptions.extend(page.subscriptions);
            all.log_index = page.log_index;
            page.next_cursor
        };
        self.each_page::<rpc::ListSubscriptions>(request, take).await?;
        all.subscriptions.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(all)
    }

    /// Ends a subscription.
    ///
    /// # Errors
    /// `NOT_FOUND`; what every call may meet.
    pub async fn remove_subscription(
        &self,
        request: v1::RemoveSubscriptionRequest,
    ) -> Result<v1::SubscriptionAnswer, Error> {
        self.change::<rpc::RemoveSubscription>(request).await
    }

    /// Sends a message to a subscription now, and says what became of it.
    ///
    /// # Errors
    /// `NOT_FOUND`, `RATE_LIMITED`, `SEALED`; what every call may meet.
    pub async fn test_subscription(&self, name: &str) -> Result<v1::TestSubscriptionAnswer, Error> {
        let request = v1::TestSubscriptionRequest { name: name.to_owned() };
        self.call::<rpc::TestSubscription>(request).await
    }
}
