//! The `borealis-node` binary.

fn main() -> std::process::ExitCode {
    borealis_node::main()
}
