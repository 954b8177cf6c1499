//! The server's binary.

use std::process::ExitCode;

/// The static build would otherwise use musl's allocator, which is slow with several threads.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    zabra::cli::main()
}
