//! Tests of what real hosts, networks and identity providers do. Those that need other programs are in `tests/programs`.

mod files;
mod identity_providers;
mod key_exchange;
mod moved_nodes;
mod rerouting;
mod side_channels;
