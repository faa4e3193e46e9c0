//! What Conclave is compared with.

pub(crate) mod cipher;
pub mod etcd;
pub(crate) mod fsync;
pub(crate) mod openbao;
pub(crate) mod rsa;
