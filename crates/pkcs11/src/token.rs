//! The module's only token: its sessions and its login state.

use crate::catalog::Catalog;
use crate::cluster::Cluster;
use crate::failure::{Result, require};
use crate::lock;
use crate::session::Session;
use crate::settings::Settings;
use cryptoki_sys::*;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

/// Java fails on slot 0.
pub(crate) const SLOT: CK_SLOT_ID = 1;

/// Returns a handle that no session or object of this process has had, so that a stale handle is always invalid.
pub(crate) fn new_handle() -> CK_ULONG {
    static NEXT: AtomicUsize = AtomicUsize::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed) as CK_ULONG
}

pub(crate) struct Token {
    pub(crate) settings: Arc<Settings>,
    pub(crate) cluster: Cluster,
    pub(crate) catalog: Catalog,
    pub(crate) process_id: u32,
    /// Whether the process is a forked child that has not called `C_Initialize` itself.
    pub(crate) is_inherited: bool,
    sessions: Mutex<Sessions>,
}

#[derive(Default)]
struct Sessions {
    open: BTreeMap<CK_SESSION_HANDLE, (CK_FLAGS, Arc<Mutex<Session>>)>,
    /// A login grants nothing. It is recorded because programs check that it has taken effect.
    is_logged_in: bool,
}

impl Token {
    /// Creates a token without sessions. The object handles of `parent` stay valid.
    pub(crate) fn new(
        settings: Arc<Settings>,
        may_start_threads: bool,
        parent: Option<&Self>,
    ) -> Self {
        Self {
            cluster: Cluster::new(settings.client.clone(), may_start_threads),
            catalog: parent.map(|it| it.catalog.for_child()).unwrap_or_default(),
            settings,
            process_id: std::process::id(),
            is_inherited: false,
            sessions: Mutex::default(),
        }
    }

    /// Returns the token of a forked child. It keeps the sessions, unless a thread was changing them during the fork.
    pub(crate) fn for_child(&self) -> Self {
        let sessions = self.sessions.try_lock().map(|parent| Sessions {
            open: parent
                .open
                .iter()
                .map(|(handle, (flags, _))| (*handle, (*flags, Arc::default())))
                .collect(),
            is_logged_in: parent.is_logged_in,
        });
        let token = Self::new(self.settings.clone(), self.cluster.may_start_threads, Some(self));
        Self { is_inherited: true, sessions: Mutex::new(sessions.unwrap_or_default()), ..token }
    }

    pub(crate) fn open_session(&self, flags: CK_FLAGS) -> Result<CK_SESSION_HANDLE> {
        require(flags & CKF_SERIAL_SESSION != 0, CKR_SESSION_PARALLEL_NOT_SUPPORTED)?;
        let handle = new_handle();
        lock(&self.sessions)
            .open
            .insert(handle, (flags & (CKF_SERIAL_SESSION | CKF_RW_SESSION), Arc::default()));
        Ok(handle)
    }

    pub(crate) fn close_session(&self, handle: CK_SESSION_HANDLE) -> Result {
        let mut sessions = lock(&self.sessions);
        sessions.open.remove(&handle).ok_or(CKR_SESSION_HANDLE_INVALID)?;
        sessions.is_logged_in &= !sessions.open.is_empty();
        Ok(())
    }

    pub(crate) fn close_all_sessions(&self) {
        *lock(&self.sessions) = Sessions::default();
    }

    pub(crate) fn session(&self, handle: CK_SESSION_HANDLE) -> Result<Arc<Mutex<Session>>> {
        Ok(lock(&self.sessions).open.get(&handle).ok_or(CKR_SESSION_HANDLE_INVALID)?.1.clone())
    }

    pub(crate) fn session_info(&self, handle: CK_SESSION_HANDLE) -> Result<CK_SESSION_INFO> {
        let sessions = lock(&self.sessions);
        let flags = sessions.open.get(&handle).ok_or(CKR_SESSION_HANDLE_INVALID)?.0;
        let state = match (flags & CKF_RW_SESSION != 0, sessions.is_logged_in) {
            (false, false) => CKS_RO_PUBLIC_SESSION,
            (false, true) => CKS_RO_USER_FUNCTIONS,
            (true, false) => CKS_RW_PUBLIC_SESSION,
            (true, true) => CKS_RW_USER_FUNCTIONS,
        };
        Ok(CK_SESSION_INFO { slotID: SLOT, state, flags, ulDeviceError: 0 })
    }

    pub(crate) fn set_logged_in(&self, is_logged_in: bool) -> Result {
        let before = std::mem::replace(&mut lock(&self.sessions).is_logged_in, is_logged_in);
        require(
            before != is_logged_in,
            if before { CKR_USER_ALREADY_LOGGED_IN } else { CKR_USER_NOT_LOGGED_IN },
        )
    }
}
