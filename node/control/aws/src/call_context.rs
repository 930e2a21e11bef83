//! The context of one API call: the request's fields and the state needed to handle it.

use jiff::Timestamp;

use crate::engine::MajorVersion;
use crate::error::ApiError;
use crate::events::EventTracker;
use crate::metadata::{ApiMetadata, ResourceMetadata};
use crate::platform::{DbCluster, DbInstance, Platform};
use crate::query_fields::{RequestFields, bare_name};
use crate::xml::Xml;

/// The AWS account ID. Emulators conventionally use all zeros.
pub(crate) const ACCOUNT_ID: &str = "000000000000";
const PAGE_MIN: u32 = 20;
const PAGE_MAX: u32 = 100;

/// A filter's name and the function that extracts the value to compare from a resource.
pub(crate) type Filter<T> = (&'static str, fn(&T) -> String);

pub(crate) struct ApiCall<'a> {
    pub(crate) fields: &'a RequestFields,
    /// The region that the client signed the request for.
    pub(crate) region: &'a str,
    /// The host name that the client used to reach this API.
    pub(crate) host: &'a str,
    pub(crate) metadata: &'a mut ApiMetadata,
    pub(crate) event_tracker: &'a EventTracker,
    pub(crate) platform: &'a dyn Platform,
    pub(crate) now: Timestamp,
}

impl ApiCall<'_> {
    /// Returns a cluster's metadata, with the engine version that may have been selected outside this API.
    pub(crate) fn cluster_metadata(&mut self, cluster: &DbCluster) -> &mut ResourceMetadata {
        let stored = self.metadata.clusters.entry(cluster.name.clone()).or_default();
        if let Some(version) = &cluster.engine_version
            && version != MajorVersion::of_cluster(&stored.attributes).name
        {
            stored.attributes.set("EngineVersion", version);
        }
        stored
    }

    /// Builds a resource's ARN. `kind` is `cluster`, `db`, `cluster-pg`, `subgrp` and so on.
    pub(crate) fn arn(&self, kind: &str, name: &str) -> String {
        format!("arn:aws:rds:{}:{ACCOUNT_ID}:{kind}:{name}", self.region)
    }

    /// Returns the host name to report to the client for an endpoint. If `host` is empty, this is the host
    /// name that the client used to reach the API.
    pub(crate) fn host<'b>(&'b self, host: &'b str) -> &'b str {
        if host.is_empty() { self.host } else { host }
    }

    pub(crate) fn cluster(&self, name: &str) -> Result<DbCluster, ApiError> {
        let mut all = self.platform.clusters().into_iter();
        all.find(|cluster| cluster.name == name).ok_or_else(|| ApiError::cluster_not_found(name))
    }

    /// Returns the cluster named by the request's `DBClusterIdentifier`.
    pub(crate) fn requested_cluster(&self) -> Result<DbCluster, ApiError> {
        self.cluster(&self.fields.identifier("DBClusterIdentifier")?)
    }

    pub(crate) fn instance(&self, name: &str) -> Result<(DbCluster, DbInstance), ApiError> {
        let found = self.platform.clusters().into_iter().find_map(|cluster| {
            let instance = cluster.instances.iter().find(|instance| instance.name == name)?.clone();
            Some((cluster, instance))
        });
        found.ok_or_else(|| ApiError::instance_not_found(name))
    }

    pub(crate) fn requested_instance(&self) -> Result<(DbCluster, DbInstance), ApiError> {
        self.instance(&self.fields.identifier("DBInstanceIdentifier")?)
    }

    /// Stores the request's tags as the tags of a new resource.
    pub(crate) fn store_request_tags(&mut self, kind: &str, name: &str) {
        // Form requests use `Tags.Tag`; JSON requests use `Tags`.
        let tags = ["Tags.Tag", "Tags"].into_iter().flat_map(|list| self.fields.tags(list)).collect();
        self.metadata.tags.insert(format!("{kind}:{name}"), tags);
    }

    pub(crate) fn render_tags(&self, kind: &str, name: &str) -> Xml {
        let tags = self.metadata.tags.get(&format!("{kind}:{name}")).into_iter().flatten();
        let tag = |(key, value)| Xml::default().text_element("Key", key).text_element("Value", value);
        Xml::default().list("TagList", "Tag", tags.map(tag))
    }

    /// Keeps only the resources that match all of the request's filters.
    pub(crate) fn apply_filters<T>(&self, all: Vec<T>, filters: &[Filter<T>]) -> Result<Vec<T>, ApiError> {
        let mut left = all;
        for filter in self.fields.members("Filters.Filter") {
            let name = filter.required("Name")?;
            let Some((_, get_value)) = filters.iter().find(|(known, _)| *known == name) else {
                return Err(ApiError::invalid_value(format!("Unrecognized filter name: {name}")));
            };
            // A filter value may also be an ARN.
            let accepted_values: Vec<String> =
                filter.string_list("Values.Value").iter().map(|value| bare_name(value)).collect();
            left.retain(|one| accepted_values.contains(&get_value(one).to_ascii_lowercase()));
        }
        Ok(left)
    }

    /// Renders one page of a list, using the request's `Marker` and `MaxRecords`. Each list member is passed
    /// together with its unique sort key.
    pub(crate) fn paginate(
        &self,
        name: &str,
        member_name: &str,
        all: Vec<(String, Xml)>,
    ) -> Result<Xml, ApiError> {
        let size = self.fields.number("MaxRecords", PAGE_MIN, PAGE_MAX)?.unwrap_or(PAGE_MAX) as usize;
        let (members, marker) = page(all, self.fields.get("Marker"), size);
        Ok(Xml::default().optional_element("Marker", marker).list(name, member_name, members))
    }
}

/// Returns up to `size` members whose sort keys follow `marker`, and the marker of the next page. The member that
/// the marker came from need not exist any more.
pub(crate) fn page(
    mut all: Vec<(String, Xml)>,
    marker: Option<&str>,
    size: usize,
) -> (Vec<Xml>, Option<String>) {
    all.retain(|(key, _)| marker.is_none_or(|marker| key.as_str() > marker));
    all.sort_by(|(one, _), (other, _)| one.cmp(other));
    let more = all.len() > size;
    all.truncate(size);
    let next = all.last().filter(|_| more).map(|(key, _)| key.clone());
    (all.into_iter().map(|(_, member)| member).collect(), next)
}

/// Returns a sort key that orders by time first.
pub(crate) fn chronological_key(time: Timestamp, unique_suffix: &str) -> String {
    format!("{:020}-{unique_suffix}", time.as_nanosecond())
}
