//! The same program as `kubectl-zk`, for the tests in `kubectl.rs`.

fn main() -> std::process::ExitCode {
    zk_tools::plugin::main()
}
