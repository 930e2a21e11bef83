//! Entry point of `borealis-operator`, which is also installed as `kubectl-aurora`.

fn main() -> std::process::ExitCode {
    borealis_operator::main()
}
