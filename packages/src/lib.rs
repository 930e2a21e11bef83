//! The multi-call binary of the image and the packages. It combines `borealis-node`, `borealis-operator` and
//! `kubectl-aurora`, because a third of the operator's code is also in `borealis-node`.

use std::path::Path;
use std::process::ExitCode;

/// Runs the command that the binary is invoked as. The default is `borealis-node`.
pub fn main() -> ExitCode {
    let invoked_as = std::env::args_os().next().unwrap_or_default();
    let invoked_as = Path::new(&invoked_as).file_stem().unwrap_or_default();
    if borealis_operator::BINARY_NAMES.iter().any(|name| invoked_as == *name) {
        borealis_operator::main()
    } else {
        borealis_node::main()
    }
}
