//! `kubectl-zk`, the plugin for kubectl.

fn main() -> std::process::ExitCode {
    zk_tools::plugin::main()
}
