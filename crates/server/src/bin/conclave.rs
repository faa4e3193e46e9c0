//! The `conclave` binary. The code is in the library, which cargo can compile while its dependencies are still being
//! optimised. A binary crate would have to wait for all of them and then compile on a single core.

fn main() {
    conclave_server::main()
}
