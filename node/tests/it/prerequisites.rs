//! Lets `cargo test` pass on a host that lacks the external programs which some tests use.

/// Returns whether all the programs are on the `PATH`. The calling test is skipped if not.
///
/// # Panics
///
/// If a program is missing and `CI` is set, because CI must run every test.
pub(crate) fn are_installed(programs: &[&str]) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_installed = |program: &str| std::env::split_paths(&path).any(|dir| dir.join(program).is_file());
    let Some(missing) = programs.iter().find(|program| !is_installed(program)) else { return true };
    assert!(std::env::var_os("CI").is_none(), "{missing} is not installed, and CI must run every test");
    // Written directly, because the test harness hides what a passing test prints.
    let notice = format!("skipped: {missing} is not installed; `make setup` installs it\n");
    let _ = std::io::Write::write_all(&mut std::io::stderr(), notice.as_bytes());
    false
}
