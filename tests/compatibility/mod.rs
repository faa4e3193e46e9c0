//! What a release stored opens whole in this build. `tests/fixtures/releases/README.md` describes the
//! fixtures.

mod archive;
mod clock;
mod fixture;
mod migrate;
mod opens;
mod probe;
