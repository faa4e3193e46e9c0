//! The `conclave` program. Its code is in the library, which cargo compiles while the crates below it are still being
//! optimised. A binary would wait for all of them, and then keep one core busy alone.

fn main() {
    conclave_server::main()
}
