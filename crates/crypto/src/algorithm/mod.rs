//! The algorithms of users' keys, one file each.

pub mod aes_gcm_siv;
