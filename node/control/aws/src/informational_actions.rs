//! Read-only actions that describe engine versions, instance classes, events and the caller's identity.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use crate::call_context::{ACCOUNT_ID, ApiCall, chronological_key};
use crate::clusters::zone_name;
use crate::engine::{self, ENGINE, MajorVersion, SERVERLESS_CLASS};
use crate::error::ApiError;
use crate::events::RdsEvent;
use crate::xml::Xml;

const ENGINE_MODES: [&str; 2] = ["provisioned", "multimaster"];
const LICENSE_MODEL: &str = "general-public-license";
/// `DescribeEvents` covers one hour by default and at most 14 days.
const DEFAULT_EVENT_DURATION_MINUTES: u32 = 60;
const MAX_EVENT_DURATION_MINUTES: u32 = 14 * 24 * 60;

/// Returns whether the request omits each of these fields or gives it the stated value.
fn selects(call: &ApiCall<'_>, offered: &[(&str, &str)]) -> bool {
    offered.iter().all(|(field, value)| call.fields.get(field).is_none_or(|requested| requested == *value))
}

pub(crate) fn describe_engine_versions(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let requested = call.fields.get("EngineVersion");
    let only_default = call.fields.flag("DefaultOnly")? == Some(true)
        && requested.is_none_or(|one| one == MajorVersion::of(one).name);
    let mut versions = engine::versions(requested);
    versions.retain(|version| {
        let major = MajorVersion::of(version);
        selects(call, &[("Engine", ENGINE), ("DBParameterGroupFamily", major.family)])
            && (!only_default || version == major.default_version)
    });
    // A filter compares one value, so each version is offered once for each mode.
    let offers =
        versions.iter().flat_map(|version| ENGINE_MODES.map(|mode| (version.clone(), mode))).collect();
    let mut offers: Vec<(String, &str)> = call.apply_filters(
        offers,
        &[
            ("db-parameter-group-family", |(version, _)| MajorVersion::of(version).family.to_owned()),
            ("engine", |_| ENGINE.to_owned()),
            ("engine-mode", |(_, mode)| (*mode).to_owned()),
            ("engine-version", |(version, _)| version.clone()),
            ("status", |_| "available".to_owned()),
        ],
    )?;
    offers.dedup_by(|one, other| one.0 == other.0);
    if only_default {
        offers.truncate(1);
    }
    let render = |(version, _): (String, &str)| {
        let major = MajorVersion::of(&version);
        let release = version.split_once("aurora.").unwrap_or_default().1;
        let xml = Xml::default()
            .text_element("Engine", ENGINE)
            .text_element("EngineVersion", &version)
            .text_element("MajorEngineVersion", major.name)
            .text_element("DBParameterGroupFamily", major.family)
            .text_element("DBEngineDescription", "Aurora MySQL")
            .text_element(
                "DBEngineVersionDescription",
                format!("Aurora MySQL {release} (compatible with MySQL {}), on Borealis", major.name),
            )
            .text_element("Status", "available")
            .text_element("SupportsLocalWriteForwarding", true)
            .string_list("SupportedEngineModes", "member", ENGINE_MODES.map(str::to_owned));
        (version, xml)
    };
    call.paginate("DBEngineVersions", "DBEngineVersion", offers.into_iter().map(render).collect())
}

/// Handles `DescribeOrderableDBInstanceOptions`. Unless the request names a version, it lists the default one.
pub(crate) fn describe_orderable_options(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    call.fields.required("Engine")?;
    let version = engine::cluster_version(call.fields);
    let is_offered = selects(call, &[("Engine", ENGINE), ("LicenseModel", LICENSE_MODEL), ("Vpc", "true")])
        && !engine::versions(Some(version)).is_empty();
    let classes = engine::provisioned_classes()
        .into_iter()
        .map(|(class, _)| class)
        .chain([SERVERLESS_CLASS.to_owned()]);
    let offered = classes.filter(|class| is_offered && selects(call, &[("DBInstanceClass", class)]));
    let option = |class: String| {
        let zone = |zone| Xml::default().text_element("Name", zone_name(call, zone));
        let xml = Xml::default()
            .text_element("Engine", ENGINE)
            .text_element("EngineVersion", version)
            .text_element("DBInstanceClass", &class)
            .text_element("LicenseModel", LICENSE_MODEL)
            .list("AvailabilityZones", "AvailabilityZone", (0..3).map(zone))
            .string_list("SupportedEngineModes", "member", ENGINE_MODES.map(str::to_owned))
            .text_element("SupportsClusters", true)
            .text_element("StorageType", "aurora")
            .text_element("Vpc", true);
        (class, xml)
    };
    call.paginate("OrderableDBInstanceOptions", "OrderableDBInstanceOption", offered.map(option).collect())
}

pub(crate) fn describe_events(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let minutes = call
        .fields
        .number("Duration", 1, MAX_EVENT_DURATION_MINUTES)?
        .unwrap_or(DEFAULT_EVENT_DURATION_MINUTES);
    let until = call.fields.time("EndTime")?.unwrap_or(call.now);
    let since = call.fields.time("StartTime")?.unwrap_or_else(|| {
        until.checked_sub(SignedDuration::from_mins(minutes.into())).unwrap_or(Timestamp::MIN)
    });
    let source = call.fields.get("SourceType");
    let name = match call.fields.get("SourceIdentifier") {
        Some(_) if source.is_none() => {
            return Err(ApiError::invalid_combination(
                "Cannot specify source identifier without specifying source type",
            ));
        }
        Some(_) => Some(call.fields.identifier("SourceIdentifier")?),
        None => None,
    };
    let categories = call.fields.string_list("EventCategories.EventCategory");
    let is_match = |event: &RdsEvent| {
        (since..=until).contains(&event.at)
            && source.is_none_or(|source| source == event.source.source_type())
            && name.as_ref().is_none_or(|name| *name == event.name)
            && (categories.is_empty() || categories.contains(&event.category))
    };
    // Events with the same time are numbered, so that their keys do not change when older events are dropped.
    let mut count_by_time = BTreeMap::<Timestamp, u32>::new();
    let render_event = |event: &RdsEvent| {
        let number = count_by_time.entry(event.at).or_default();
        *number += 1;
        let xml = Xml::default()
            .text_element("SourceIdentifier", &event.name)
            .text_element("SourceType", event.source.source_type())
            .text_element("SourceArn", call.arn(event.source.arn_resource_type(), &event.name))
            .text_element("Date", event.at)
            .text_element("Message", &event.message)
            .string_list("EventCategories", "EventCategory", [event.category.clone()]);
        (chronological_key(event.at, &format!("{number:04}")), xml)
    };
    call.paginate(
        "Events",
        "Event",
        call.metadata.events.iter().filter(|event| is_match(event)).map(render_event).collect(),
    )
}

pub(crate) fn get_caller_identity(_: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let arn = format!("arn:aws:iam::{ACCOUNT_ID}:root");
    Ok(Xml::default()
        .text_element("Arn", arn)
        .text_element("UserId", ACCOUNT_ID)
        .text_element("Account", ACCOUNT_ID))
}
