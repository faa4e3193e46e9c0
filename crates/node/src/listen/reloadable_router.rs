//! A router that a reload replaces, also for the connections that are open.

use std::sync::Arc;

use arc_swap::ArcSwap;
use axum::Router;

/// A shared handle to a router. The default serves no path.
#[derive(Clone, Default)]
pub struct ReloadableRouter(Arc<ArcSwap<Router>>);

impl ReloadableRouter {
    /// Returns the router for one request.
    pub fn current(&self) -> Router {
        Router::clone(&self.0.load())
    }

    /// Routes all later requests with `router`.
    pub fn replace(&self, router: Router) {
        self.0.store(Arc::new(router));
    }
}
