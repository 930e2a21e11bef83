//! What the API knows beside the clusters themselves: names of groups, tags, events, and what clients have said of a cluster and
//! want to hear again. It is on a [`Shelf`], such as a file, and put there anew after each change.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, OpenOptions};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::events::Event;
use crate::fields::Fields;
use crate::platform::Parameters;

/// Events that are kept. Aurora keeps those of 14 days.
const EVENTS_MAX: usize = 5_000;

/// All that is to be kept, by subject.
pub type Subjects = Map<String, Value>;
/// The subject that nobody else is to read: names and passwords.
pub const SECRETS: &str = "secrets";
/// The subject that grows: a list, in which the newest comes last.
pub const EVENTS: &str = "events";

/// Keeps what the API knows beside the clusters.
pub trait Shelf: Send + Sync + 'static {
    /// What was kept; nothing where that has never happened.
    ///
    /// # Errors
    ///
    /// It cannot be read, or is damaged.
    fn read(&self) -> io::Result<Subjects>;
    /// Keeps this in the place of what was there.
    ///
    /// # Errors
    ///
    /// It cannot be kept. What was there is there still.
    fn keep(&self, all: Subjects) -> io::Result<()>;
}

/// A file that only its owner reads.
pub struct FileShelf(pub PathBuf);

impl Shelf for FileShelf {
    fn read(&self) -> io::Result<Subjects> {
        match fs::read(&self.0) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(io::Error::from),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Subjects::new()),
            Err(error) => Err(error),
        }
    }

    fn keep(&self, all: Subjects) -> io::Result<()> {
        let new = self.0.with_extension("new");
        let mut file = OpenOptions::new().create(true).truncate(true).write(true).mode(0o600).open(&new)?;
        file.write_all(&serde_json::to_vec(&all)?)?;
        fs::rename(&new, &self.0)
    }
}

/// Tags by their keys.
pub(crate) type Tags = BTreeMap<String, String>;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Store {
    pub(crate) clusters: BTreeMap<String, Known>,
    pub(crate) instances: BTreeMap<String, Known>,
    pub(crate) parameter_groups: BTreeMap<String, ParameterGroup>,
    pub(crate) subnet_groups: BTreeMap<String, SubnetGroup>,
    pub(crate) endpoints: BTreeMap<String, CustomEndpoint>,
    pub(crate) snapshots: BTreeMap<String, Snapshot>,
    /// Of each cluster, the last one at the end.
    pub(crate) backtracks: BTreeMap<String, Vec<Backtrack>>,
    pub(crate) secrets: BTreeMap<String, Secret>,
    /// By kind and name, as in an ARN: `cluster:shop`.
    pub(crate) tags: BTreeMap<String, Tags>,
    pub(crate) events: VecDeque<Event>,
}

/// What clients have said of a cluster or an instance.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Known {
    pub(crate) created: Timestamp,
    pub(crate) said: Fields,
    /// Of an instance: parameters of its cluster have changed that wait for its restart.
    #[serde(default)]
    pub(crate) waits_for_reboot: bool,
}

impl Default for Known {
    /// Of what others have made: it is known from now on.
    fn default() -> Known {
        Known { created: Timestamp::now(), said: Fields::default(), waits_for_reboot: false }
    }
}

impl Known {
    /// An identifier that no other thing had, even of the same name.
    pub(crate) fn resource_id(&self, prefix: &str, name: &str) -> String {
        let mut digest = DefaultHasher::new();
        (name, self.created.as_millisecond()).hash(&mut digest);
        let first = digest.finish();
        first.hash(&mut digest);
        format!("{prefix}-{first:016X}{:010X}", digest.finish() >> 24)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ParameterGroup {
    pub(crate) family: String,
    pub(crate) description: String,
    pub(crate) parameters: BTreeMap<String, Parameter>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Parameter {
    pub(crate) value: String,
    /// `immediate` or `pending-reboot`.
    pub(crate) method: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SubnetGroup {
    pub(crate) description: String,
    pub(crate) subnets: Vec<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CustomEndpoint {
    pub(crate) cluster: String,
    /// `ANY` or `READER`.
    pub(crate) kind: String,
    pub(crate) members: Vec<String>,
    /// It leads to all but those.
    pub(crate) excluded: Vec<String>,
    /// All its members are gone: it does not lead to all for that.
    #[serde(default)]
    pub(crate) to_nobody: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Snapshot {
    pub(crate) cluster: String,
    pub(crate) created: Timestamp,
    /// What was known of its cluster.
    pub(crate) of: Known,
    pub(crate) user: String,
}

/// A cluster's way back to a moment.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Backtrack {
    pub(crate) id: String,
    pub(crate) to: Timestamp,
    pub(crate) asked: Timestamp,
    pub(crate) way: Way,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Way {
    Applying,
    Completed,
    Failed,
}

impl Way {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Way::Applying => "applying",
            Way::Completed => "completed",
            Way::Failed => "failed",
        }
    }
}

/// A secret of Secrets Manager: its newest version.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Secret {
    /// Ends its ARN.
    pub(crate) suffix: String,
    pub(crate) created: Timestamp,
    /// Since when it has this value.
    pub(crate) changed: Timestamp,
    pub(crate) description: String,
    pub(crate) version: String,
    pub(crate) text: Option<String>,
    /// In base64.
    pub(crate) binary: Option<String>,
    /// It is deleted, and can be had back until then.
    pub(crate) goes: Option<Timestamp>,
    /// The cluster that keeps its password here.
    pub(crate) cluster: Option<String>,
}

impl Store {
    pub(crate) fn open(shelf: &dyn Shelf) -> io::Result<Store> {
        serde_json::from_value(Value::Object(shelf.read()?)).map_err(io::Error::from)
    }

    pub(crate) fn keep(&self, shelf: &dyn Shelf) -> io::Result<()> {
        match serde_json::to_value(self)? {
            Value::Object(all) => shelf.keep(all),
            _ => unreachable!("a struct is an object"),
        }
    }

    pub(crate) fn add_events(&mut self, events: Vec<Event>) {
        self.events.extend(events);
        let surplus = self.events.len().saturating_sub(EVENTS_MAX);
        self.events.drain(..surplus);
    }

    /// The value of every parameter of a group; of a default group none.
    pub(crate) fn parameters(&self, group: &str) -> Parameters {
        let mut all = Parameters::default();
        let group = self.parameter_groups.get(group);
        for (name, parameter) in group.into_iter().flat_map(|group| &group.parameters) {
            all.values.insert(name.clone(), parameter.value.clone());
            if parameter.method == "pending-reboot" {
                all.at_restart.insert(name.clone());
            }
        }
        all
    }
}
