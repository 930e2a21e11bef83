//! Read-only actions that describe engine versions, instance classes, events and the caller's identity.

use jiff::{SignedDuration, Timestamp};

use crate::call_context::{ACCOUNT_ID, ApiCall};
use crate::clusters::{ENGINE, ENGINE_VERSION};

use crate::error::ApiError;
use crate::events::RdsEvent;
use crate::xml::Xml;

/// The instance classes on offer. The class has no effect on how an instance runs.
const INSTANCE_CLASSES: [&str; 6] =
    ["db.r5.large", "db.r6g.large", "db.r6g.xlarge", "db.serverless", "db.t3.medium", "db.t4g.medium"];
/// `DescribeEvents` covers one hour by default and at most 14 days.
const DEFAULT_EVENT_DURATION_MINUTES: u32 = 60;
const MAX_EVENT_DURATION_MINUTES: u32 = 14 * 24 * 60;

pub(crate) fn describe_engine_versions(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let is_match = |field, is: &str| call.fields.get(field).is_none_or(|value| is.starts_with(value));
    let family = "aurora-mysql8.0";
    let fits = is_match("Engine", ENGINE)
        && is_match("EngineVersion", ENGINE_VERSION)
        && is_match("DBParameterGroupFamily", family);
    let version = Xml::default()
        .text_element("Engine", ENGINE)
        .text_element("EngineVersion", ENGINE_VERSION)
        .text_element("DBParameterGroupFamily", family)
        .text_element("DBEngineDescription", "Aurora MySQL")
        .text_element(
            "DBEngineVersionDescription",
            "Aurora MySQL 3.08.0 (compatible with MySQL 8.0), on Borealis",
        )
        .text_element("Status", "available")
        .string_list("SupportedEngineModes", "member", ["provisioned".to_owned(), "multimaster".to_owned()]);
    let all = fits.then(|| (ENGINE_VERSION.to_owned(), version)).into_iter().collect();
    call.paginate("DBEngineVersions", "DBEngineVersion", all)
}

pub(crate) fn describe_orderable_options(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let engine = call.fields.required("Engine")? == ENGINE;
    let class = call.fields.get("DBInstanceClass");
    let offered = INSTANCE_CLASSES.iter().filter(|one| engine && class.is_none_or(|class| class == **one));
    let option = |class: &&str| {
        let zone = |zone| Xml::default().text_element("Name", crate::clusters::zone_name(call, zone));
        let xml = Xml::default()
            .text_element("Engine", ENGINE)
            .text_element("EngineVersion", ENGINE_VERSION)
            .text_element("DBInstanceClass", class)
            .text_element("LicenseModel", "general-public-license")
            .list("AvailabilityZones", "AvailabilityZone", (0..3).map(zone))
            .text_element("StorageType", "aurora")
            .text_element("Vpc", true);
        ((*class).to_owned(), xml)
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
    let mut found: Vec<_> =
        call.metadata.events.iter().enumerate().filter(|(_, event)| is_match(event)).collect();
    found.sort_by_key(|(_, event)| event.at);
    let render_event = |(number, event): (usize, &RdsEvent)| {
        let xml = Xml::default()
            .text_element("SourceIdentifier", &event.name)
            .text_element("SourceType", event.source.source_type())
            .text_element("SourceArn", call.arn(event.source.arn_resource_type(), &event.name))
            .text_element("Date", event.at)
            .text_element("Message", &event.message)
            .string_list("EventCategories", "EventCategory", [event.category.clone()]);
        (format!("{}-{number}", event.at.as_millisecond()), xml)
    };
    call.paginate("Events", "Event", found.into_iter().map(render_event).collect())
}

pub(crate) fn get_caller_identity(_: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let arn = format!("arn:aws:iam::{ACCOUNT_ID}:root");
    Ok(Xml::default()
        .text_element("Arn", arn)
        .text_element("UserId", ACCOUNT_ID)
        .text_element("Account", ACCOUNT_ID))
}
