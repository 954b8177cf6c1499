//! Runs ensembles of the whole server on `simulated-linux`, with the clients and checks of
//! `histories`. A seed decides the ensemble, its settings, its faults and all timing.
//! `docs/inside/testing.md` says what is checked.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod simulation;

fn main() -> std::process::ExitCode {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    return simulation::main();
    #[cfg(not(all(target_os = "linux", target_env = "gnu")))]
    panic!("the simulation needs Linux with glibc")
}
