//! The multi-call binary under a name that no other binary of the workspace has.

fn main() -> std::process::ExitCode {
    packages::main()
}
