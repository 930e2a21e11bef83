//! Tests of resource limits and randomly generated statements.

mod access_paths;
mod differential;
mod fuzz;
mod limits;
mod packet;
mod random;
