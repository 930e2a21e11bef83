//! Runs the initialization scripts and the file of the option `init_file`. SQL goes through the `mysql` client,
//! which handles `DELIMITER` and similar commands.

use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::{ContainerError, INTERNAL_USER};

const RUN_SCRIPTS: &str = include_str!("run_scripts.sh");

/// Returns the scripts in a directory, sorted by name. Hidden files are skipped.
pub(crate) fn list(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(std::path::absolute(dir)?) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?.collect::<io::Result<Vec<_>>>()?,
    };
    let visible = entries.iter().filter(|entry| !entry.file_name().as_bytes().starts_with(b"."));
    let mut paths: Vec<PathBuf> = visible.map(fs::DirEntry::path).collect();
    paths.sort();
    Ok(paths)
}

/// Runs scripts with the given environment variables. Temporary files go into `work_dir`. `configure` may
/// change the shell's command.
pub(crate) fn run(
    mut scripts: &[PathBuf],
    variables: &[(&str, String)],
    work_dir: &Path,
    configure: impl Fn(&mut Command),
) -> Result<(), ContainerError> {
    // The shell writes the path of the current script to the progress file.
    let (runner, progress_file) = (work_dir.join("run_scripts.sh"), work_dir.join("current-script"));
    while let Some(first) = scripts.first() {
        let io_error = |source| ContainerError::ScriptIo { path: first.clone(), source };
        fs::write(&runner, RUN_SCRIPTS).map_err(io_error)?;
        let mut shell = Command::new("bash");
        shell.args([&runner, &progress_file]).args(scripts);
        configure(&mut shell);
        for (name, value) in variables {
            shell.env(name, value).env_remove(format!("{name}_FILE"));
        }
        let status = shell.stdin(Stdio::null()).status().map_err(io_error)?;
        let last = fs::read(&progress_file).map_err(io_error)?;
        let last = scripts.iter().position(|path| path.as_os_str().as_bytes() == last).unwrap_or(0);
        if !status.success() {
            return Err(ContainerError::ScriptFailed {
                path: scripts[last].clone(),
                how: status.to_string(),
            });
        }
        // Scripts remain if a sourced script has ended the shell with `exit 0`.
        scripts = &scripts[last + 1..];
    }
    Ok(())
}

/// Runs the file of the option `init_file` with all privileges. As in MySQL, a failed statement ends the file
/// but does not stop the server.
pub(super) fn run_init_file(path: &Path, socket: &Path, password: &str) -> Result<(), ContainerError> {
    let file =
        File::open(path).map_err(|error| ContainerError::unreadable_option("init_file", path, &error))?;
    let mut client = Command::new("mysql");
    client.args(["--no-defaults", "--protocol=socket", "--host=localhost", "--comments"]);
    client.args(["--default-character-set=utf8mb4", "--max-allowed-packet=1G", "--user", INTERNAL_USER]);
    client.arg("--socket").arg(socket).env("MYSQL_PWD", password).stdin(file).stdout(Stdio::null());
    let status = client.status().map_err(|source| ContainerError::ScriptIo { path: path.into(), source })?;
    if !status.success() {
        tracing::error!(?path, "a statement of init_file failed; the rest of the file was skipped");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs sourced scripts, and returns the result and what they wrote to `$OUT`.
    fn run_sourced(scripts: &[(&str, &str)]) -> (Result<(), ContainerError>, String) {
        let dir = tempfile::tempdir().expect("a temporary directory");
        for (name, text) in scripts {
            fs::write(dir.path().join(name), text).expect("written");
        }
        let out = dir.path().join(".out");
        let variables = [("OUT", out.display().to_string())];
        let result = run(&list(dir.path()).expect("listed"), &variables, dir.path(), |_| {});
        (result, fs::read_to_string(out).unwrap_or_default())
    }

    #[test]
    fn sourced_scripts_share_variables_and_exit_ends_only_one_script() {
        let (result, out) = run_sourced(&[
            ("._1.sh", "false"),
            ("1.sh", "set -u; declare shared=1; echo a >$OUT; A_FILE=$OUT; file_env A; file_env B b"),
            ("2.sh", "echo $shared $A $B ${A_FILE:-unset} >>$OUT; exit 0"),
            ("3.txt", "false"),
            ("4.sh", "echo last >>$OUT"),
        ]);
        assert_eq!((result.ok(), out.as_str()), (Some(()), "a\n1 a b unset\nlast\n"));
    }

    #[test]
    fn failure_names_the_script_and_stops_the_rest() {
        let (result, out) =
            run_sourced(&[("1.sh", ""), ("2.sh", "false | cat; true"), ("3.sh", "echo >$OUT")]);
        assert!(matches!(result, Err(ContainerError::ScriptFailed { path, .. }) if path.ends_with("2.sh")));
        assert_eq!(out, "");
    }
}
