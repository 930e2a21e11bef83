//! Tests that keep every core busy, move a lot of data or need sysbench. `make stress-test` runs the tests whose
//! path contains `stress::`, and `make test` runs all others.

mod boundary_values;
mod ddl_crashes;
mod disk;
mod disk_filling;
mod large_transactions;
mod limits;
mod schema_races;
mod sysbench;
mod test_restore;
