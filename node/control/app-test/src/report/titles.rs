//! The names of scenarios.

use std::collections::BTreeSet;
use std::slice;

use crate::observation::trace::describe;
use crate::plan::label::{Holder, Label, Occurrence, Requests, Rival, Site};

const NAMES_SHOWN_MAX: usize = 4;

pub(super) fn title(label: &Label) -> String {
    let site = match &label.site {
        Site::Implied => String::new(),
        Site::Statement(number, statement) => {
            let noun = if statement.verb.is_write() { "write" } else { "read" };
            format!(" {noun} {number} ({})", describe(slice::from_ref(statement)))
        }
        Site::LastWrite => " the last write".to_owned(),
        Site::Hold(statement, holder) => {
            let name =
                statement.as_ref().map_or_else(|| "COMMIT".to_owned(), |it| describe(slice::from_ref(it)));
            let rival = match holder {
                Holder::Thread => "",
                Holder::Command => ", with --race in between",
                Holder::Rival => " of --race, with the command in between",
            };
            format!(" before {name}{rival}")
        }
        Site::AnyStatement(Holder::Thread) => " before any statement".to_owned(),
        Site::AnyStatement(_) => " before any statement, with --race".to_owned(),
        Site::ControlRun => " before any fault".to_owned(),
    };
    let occurrence = match label.occurrence {
        Occurrence::First => "",
        Occurrence::Second => ", in the second transaction",
        Occurrence::Last => ", in the last transaction",
    };
    format!("{}{site}{occurrence}", label.fault.spec().title)
}

pub(super) fn name_requests(requests: &Requests) -> String {
    let Requests::Route { name, rival, .. } = requests else { return "The tests".to_owned() };
    match rival {
        None => name.clone(),
        Some(Rival::Itself) => format!("{name} with itself"),
        Some(Rival::OtherKey) => format!("{name} with another idempotency key"),
        Some(Rival::OtherUser) => format!("{name} with another user"),
        Some(Rival::OtherValues) => format!("{name} with other values"),
        Some(Rival::OtherField) => format!("{name} with another field"),
        Some(Rival::Route(other)) if other == name => format!("{name} with a later one"),
        Some(Rival::Route(other)) => format!("{name} with {other}"),
    }
}

/// Joins the first few distinct names.
pub(super) fn list<T: AsRef<str>>(names: impl IntoIterator<Item = T>) -> String {
    let mut seen = BTreeSet::new();
    let names = names.into_iter().map(|name| name.as_ref().to_owned());
    let names = Vec::from_iter(names.filter(|name| seen.insert(name.clone())));
    match names.len().saturating_sub(NAMES_SHOWN_MAX) {
        0 => names.join(", "),
        omitted => format!("{} and {omitted} more", names[..NAMES_SHOWN_MAX].join(", ")),
    }
}
