//! The server's side of a lesson: its SQL sessions, and the statements that restore the settings it has changed.
//!
//! A lesson lasts while its page keeps a response open, so it also ends when that page is reloaded or closed. The
//! lessons share tables, so a new lesson ends the previous one.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use serde::Deserialize;
use tokio::sync::{Mutex, watch};
use tokio::time::{sleep, timeout};

use crate::cluster_view::NodeState;
use crate::sessions::{SqlRequest, SqlResponse, SqlSessions, random_id};
use crate::{ActionError, ConsoleConfig};

/// How long a request waits until a lesson's settings are restored. The attempts continue afterwards.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The interval after an instance has refused a statement, as it does while `auroraDefaults` forbids SET GLOBAL.
const REFUSAL_RETRY_INTERVAL: Duration = Duration::from_secs(3);
/// A frozen instance must not keep the sessions on the other instances open.
const KILL_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of changes that a lesson can have to undo.
const UNDO_MAX: usize = 256;

/// A statement of a lesson.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LessonStatement {
    pub(crate) statement: SqlRequest,
    /// The statement that reverts this one on the same instance, when the lesson ends.
    undo: Option<String>,
}

struct UndoStatement {
    instance: String,
    /// The instance's incarnation. A restart resets its settings.
    run: Option<String>,
    sql: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum LessonStage {
    Running,
    Ending,
    /// Still ending, after an instance has refused to restore a setting for this reason.
    Refused(String),
    Ended,
}

pub(crate) struct Lesson {
    pub(crate) id: String,
    sessions: SqlSessions,
    /// Locked while a statement with an undo statement runs, so that the two cannot swap places.
    undo: Mutex<Vec<UndoStatement>>,
    stage: watch::Sender<LessonStage>,
}

/// Ends its lesson when it is dropped.
pub(crate) struct LessonGuard(pub(crate) Arc<Lesson>);

impl Drop for LessonGuard {
    fn drop(&mut self) {
        self.0.request_end();
    }
}

/// The console's latest lesson.
#[derive(Default)]
pub(crate) struct CurrentLesson(Mutex<Option<Arc<Lesson>>>);

impl CurrentLesson {
    pub(crate) async fn begin(&self, console: &ConsoleConfig) -> Result<LessonGuard, ActionError> {
        let mut current = self.0.lock().await;
        if let Some(previous) = current.as_ref() {
            // Otherwise the new lesson would take the previous one's settings for the user's.
            previous.end().await?;
        }
        let lesson = Arc::new(Lesson {
            id: random_id().map_err(ActionError::failed)?,
            sessions: SqlSessions::without_idle_timeout(),
            undo: Mutex::default(),
            stage: watch::Sender::new(LessonStage::Running),
        });
        tokio::spawn(lesson.clone().clean_up_at_end(console.clone()));
        *current = Some(lesson.clone());
        Ok(LessonGuard(lesson))
    }

    pub(crate) async fn find(&self, id: &str) -> Option<Arc<Lesson>> {
        self.0.lock().await.clone().filter(|lesson| lesson.id == id)
    }
}

impl Lesson {
    pub(crate) async fn run_statement(
        &self,
        LessonStatement { statement, undo }: LessonStatement,
        console: &ConsoleConfig,
    ) -> Result<SqlResponse, ActionError> {
        let mut pending = match undo {
            Some(sql) => Some((self.undo.lock().await, sql)),
            None => None,
        };
        if *self.stage.borrow() != LessonStage::Running {
            return Err(ActionError::LessonEnded);
        }
        if let Some((pending, sql)) = &mut pending {
            if pending.len() >= UNDO_MAX {
                return Err(ActionError::Rejected("the lesson has changed too many settings: end it".into()));
            }
            let cluster = console.cluster.borrow().clone();
            let instance = statement.endpoint.clone();
            let node =
                cluster.find_node(&instance).ok_or_else(|| ActionError::UnknownNode(instance.clone()))?;
            let run = node.instance_run().map(str::to_owned);
            pending.push(UndoStatement { instance, run, sql: sql.clone() });
        }
        let response = console.run_sql(&self.sessions, statement).await?;
        // A statement that the server has refused has changed nothing.
        if let Some((pending, _)) = &mut pending
            && response.error().is_some_and(|error| error.code.is_some())
        {
            pending.pop();
        }
        Ok(response)
    }

    /// Ends the lesson, and waits until its settings are restored.
    pub(crate) async fn end(&self) -> Result<(), ActionError> {
        self.request_end();
        let mut stages = self.stage.subscribe();
        drop(timeout(CLEANUP_TIMEOUT, stages.wait_for(|stage| *stage == LessonStage::Ended)).await);
        let problem = match &*stages.borrow() {
            LessonStage::Ended => return Ok(()),
            LessonStage::Refused(reason) => format!("{reason}. The console keeps trying"),
            _ => "it does not respond. Recover all nodes".to_owned(),
        };
        Err(ActionError::Rejected(format!("an instance still has a setting of the last lesson: {problem}")))
    }

    pub(crate) async fn wait_until_ending(&self) {
        let _ = self.stage.subscribe().wait_for(|stage| *stage != LessonStage::Running).await;
    }

    fn request_end(&self) {
        self.stage.send_if_modified(|stage| {
            let is_running = *stage == LessonStage::Running;
            if is_running {
                *stage = LessonStage::Ending;
            }
            is_running
        });
    }

    async fn clean_up_at_end(self: Arc<Self>, console: ConsoleConfig) {
        self.wait_until_ending().await;
        // A statement that waits for another session's lock would otherwise run when that session closes.
        let kills = self.sessions.running_statements().await.into_iter().map(|(instance, id)| {
            let kill = format!("KILL {id}");
            timeout(
                KILL_TIMEOUT,
                console.run_sql(&self.sessions, SqlRequest::new(&kill, &instance, &kill, true)),
            )
        });
        join_all(kills).await;
        // Closing a connection rolls back its transaction and releases its locks.
        self.sessions.close_all().await;
        let pending = std::mem::take(&mut *self.undo.lock().await);
        // An instance that does not respond must not delay the others.
        let instances: BTreeSet<&String> = pending.iter().map(|undo| &undo.instance).collect();
        let (lesson, pending, console) = (&self, &pending, &console);
        let reverts = instances.into_iter().map(|instance| async move {
            for undo in pending.iter().rev().filter(|undo| undo.instance == *instance) {
                lesson.revert(undo, console).await;
            }
        });
        join_all(reverts).await;
        self.stage.send_replace(LessonStage::Ended);
    }

    /// Retries until the instance has run the statement, has restarted or has been removed.
    async fn revert(&self, undo: &UndoStatement, console: &ConsoleConfig) {
        while console.cluster.has_changed().is_ok() {
            let cluster = console.cluster.borrow().clone();
            let Some(node) = cluster.find_node(&undo.instance) else { break };
            let has_restarted =
                node.instance_run().zip(undo.run.as_deref()).is_some_and(|(now, run)| now != run);
            if has_restarted || matches!(node.state, NodeState::Dead | NodeState::Stopped) {
                break;
            }
            let request = SqlRequest::new("undo", &undo.instance, &undo.sql, true);
            if node.state == NodeState::Ready
                && let Ok(response) = console.run_sql(&self.sessions, request).await
            {
                match response.error() {
                    None => break,
                    Some(error) if error.code.is_some() => {
                        let reason = format!("{} responded \"{}\"", undo.instance, error.text);
                        self.stage.send_replace(LessonStage::Refused(reason));
                        sleep(REFUSAL_RETRY_INTERVAL).await;
                    }
                    Some(_) => {}
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}
