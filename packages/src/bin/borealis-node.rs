//! The multi-call binary under the name that it is installed as, because maturin cannot rename a binary.

fn main() -> std::process::ExitCode {
    packages::main()
}
