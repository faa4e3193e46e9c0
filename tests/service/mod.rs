//! Tests of a node as a system service: service manager notifications, shutdown and deployment files.

mod deployed;
mod drain;
mod load;
mod mock_systemd;
mod systemd_integration;
