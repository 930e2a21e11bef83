//! Tests of resource limits and randomly generated statements.

mod differential;
mod fuzz;
mod limits;
mod packet;
mod random;
