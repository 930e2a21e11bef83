//! Reads the administrator's name and password from files that may change while the instance runs. Kubernetes
//! rewrites them when the Secret changes.

use std::path::PathBuf;
use std::time::Duration;

use node_api::basic_authorization;
use tokio::sync::watch;
use tokio::time::interval;
use tracing::info;

use crate::args::InstanceArgs;
use crate::role::read_text;

/// How often the files with the administrator's name and password are read.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Paths of the files with the administrator's name and password.
pub(crate) struct CredentialFiles {
    user: Option<PathBuf>,
    password: Option<PathBuf>,
}

impl CredentialFiles {
    pub(crate) fn from_args(args: &InstanceArgs) -> CredentialFiles {
        CredentialFiles { user: args.user_file.clone(), password: args.password_file.clone() }
    }

    /// Reads the name and password. Returns `None` if the files are unreadable or being changed.
    fn read(&self, before: &(String, String)) -> Option<(String, String)> {
        let read_once = || {
            let text = |file: &Option<PathBuf>, fallback: &String| match file {
                Some(file) => read_text(file).ok(),
                None => Some(fallback.clone()),
            };
            Some((text(&self.user, &before.0)?, text(&self.password, &before.1)?))
        };
        // Read twice, to avoid combining an old name with a new password.
        read_once().filter(|found| read_once().as_ref() == Some(found))
    }

    /// Returns the administrator's `Authorization` header and a future that keeps it up to date. `apply`
    /// passes new credentials to the server, and returns false if the server has not started yet.
    pub(crate) fn watch(
        self,
        mut current: (String, String),
        apply: impl Fn(&str, &str) -> bool,
    ) -> (watch::Receiver<String>, impl Future<Output = ()>) {
        let header =
            |(user, password): &(String, String)| basic_authorization(user.as_bytes(), password.as_bytes());
        let (sender, login) = watch::channel(header(&current));
        let poll_files = async move {
            let mut ticker = interval(POLL_INTERVAL);
            loop {
                ticker.tick().await;
                let Some(found) = self.read(&current).filter(|found| *found != current) else { continue };
                if apply(&found.0, &found.1) {
                    info!(user = found.0, "the administrator's name or password has changed");
                    sender.send_replace(header(&found));
                    current = found;
                }
            }
        };
        (login, poll_files)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::sync::Mutex;

    use super::*;

    #[tokio::test]
    async fn changed_password_file_is_applied_once_the_server_is_up() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("password");
        fs::write(&file, "old\n").expect("a file");
        let files = CredentialFiles { user: None, password: Some(file.clone()) };
        let told = Mutex::new(Vec::new());
        let apply = |user: &str, password: &str| {
            let mut told = told.lock().expect("the lock is not poisoned");
            told.push(format!("{user}:{password}"));
            told.len() > 1
        };
        let (mut login, follow) = files.watch(("admin".to_owned(), "old".to_owned()), apply);
        assert_eq!(*login.borrow(), basic_authorization(b"admin", b"old"));
        let change = async {
            fs::write(&file, "new").expect("a file");
            login.changed().await.expect("it is followed");
        };
        tokio::select! {
            () = follow => {}
            () = change => {}
        }
        assert_eq!(*login.borrow(), basic_authorization(b"admin", b"new"));
        assert_eq!(*told.lock().expect("the lock is not poisoned"), ["admin:new", "admin:new"]);
    }
}
