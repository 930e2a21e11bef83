//! EC2 actions on security groups and their tags. Tools create a security group together with a cluster. The
//! groups are stored and returned, but they filter no traffic.

pub(crate) mod rules;

use serde::{Deserialize, Serialize};

use crate::call_context::{ACCOUNT_ID, ApiCall, page};
use crate::cluster_settings::SECURITY_GROUPS;
use crate::error::ApiError;
use crate::metadata::Tags;
use crate::random;
use crate::xml::Xml;

/// The VPC of subnet groups, and of security groups that do not name one.
pub(crate) const DEFAULT_VPC: &str = "vpc-00000000";
const PAGE_MIN: u32 = 5;
const PAGE_MAX: u32 = 1_000;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SecurityGroup {
    name: String,
    description: String,
    vpc: String,
    tags: Tags,
}

fn new_id(prefix: &str) -> String {
    format!("{prefix}-{}", &random::uuid().replace('-', "")[..17])
}

fn arn(call: &ApiCall<'_>, resource_type: &str, id: &str) -> String {
    format!("arn:aws:ec2:{}:{ACCOUNT_ID}:{resource_type}/{id}", call.region)
}

fn success() -> Xml {
    Xml::default().text_element("return", true)
}

fn group_not_found(name: &str) -> ApiError {
    ApiError::new("InvalidGroup.NotFound", format!("The security group '{name}' does not exist"))
}

fn existing_group(call: &ApiCall<'_>, id: &str) -> Result<String, ApiError> {
    call.metadata.security_groups.contains_key(id).then(|| id.to_owned()).ok_or_else(|| group_not_found(id))
}

/// Returns the ID of the group with this name. As on EC2, a name identifies a group only in the default VPC.
fn group_by_name(call: &ApiCall<'_>, name: &str) -> Result<String, ApiError> {
    let mut groups = call.metadata.security_groups.iter();
    let found = groups.find(|(_, group)| group.name == name && group.vpc == DEFAULT_VPC);
    found.map(|(id, _)| id.clone()).ok_or_else(|| group_not_found(name))
}

/// Returns the ID of the group that the request's `GroupId` or `GroupName` names.
fn requested_group(call: &ApiCall<'_>) -> Result<String, ApiError> {
    match (call.fields.get("GroupId"), call.fields.get("GroupName")) {
        (None, Some(name)) => group_by_name(call, name),
        _ => existing_group(call, call.fields.required("GroupId")?),
    }
}

/// Returns the tags for a new resource.
fn requested_tags(call: &ApiCall<'_>) -> Tags {
    call.fields
        .members("TagSpecification")
        .iter()
        .flat_map(|specification| specification.tags("Tag"))
        .collect()
}

fn render_tags(tags: &Tags) -> Xml {
    let tag = |(key, value)| Xml::default().text_element("key", key).text_element("value", value);
    Xml::default().list("tagSet", "item", tags.iter().map(tag))
}

/// Matches a filter value, in which `*` stands for any characters and `?` for one.
fn matches_pattern(pattern: &str, text: &str) -> bool {
    let text: Vec<char> = text.chars().collect();
    // `matched[length]` says whether the pattern so far matches the first `length` characters.
    let mut matched: Vec<bool> = (0..=text.len()).map(|length| length == 0).collect();
    for symbol in pattern.chars() {
        let mut next = vec![symbol == '*' && matched[0]];
        for (index, letter) in text.iter().enumerate() {
            next.push(match symbol {
                '*' => matched[index + 1] || next[index],
                _ => matched[index] && (symbol == '?' || symbol == *letter),
            });
        }
        matched = next;
    }
    matched[text.len()]
}

/// A resource in the response of a `Describe` action.
struct Listed {
    id: String,
    tags: Tags,
    /// Pairs of a filter name and a value that the resource has for it.
    properties: Vec<(String, String)>,
    xml: Xml,
}

impl Listed {
    fn values(&self, filter: &str) -> Vec<&String> {
        match (filter, filter.strip_prefix("tag:")) {
            (_, Some(key)) => self.tags.get(key).into_iter().collect(),
            ("tag-key", _) => self.tags.keys().collect(),
            _ => self.properties.iter().filter(|(name, _)| name == filter).map(|(_, value)| value).collect(),
        }
    }
}

/// Renders one page of the resources that match the request's filters.
fn render_list(
    call: &ApiCall<'_>,
    element: &str,
    is_known_filter: impl Fn(&str) -> bool,
    mut all: Vec<Listed>,
) -> Result<Xml, ApiError> {
    for filter in call.fields.members("Filter") {
        let (name, patterns) = (filter.required("Name")?, filter.string_list("Value"));
        if !is_known_filter(name) && name != "tag-key" && !name.starts_with("tag:") {
            return Err(ApiError::invalid_value(format!("The filter '{name}' is invalid")));
        }
        let is_match = |value: &&String| patterns.iter().any(|pattern| matches_pattern(pattern, value));
        all.retain(|one| one.values(name).iter().any(is_match));
    }
    let size = call.fields.number("MaxResults", PAGE_MIN, PAGE_MAX)?.map_or(usize::MAX, |size| size as usize);
    let all = all.into_iter().map(|one| (one.id, one.xml)).collect();
    let (members, token) = page(all, call.fields.get("NextToken"), size);
    Ok(Xml::default().list(element, "item", members).optional_element("nextToken", token))
}

pub(crate) fn create_group(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (name, description) = (call.fields.required("GroupName")?, call.fields.required("GroupDescription")?);
    let vpc = call.fields.get("VpcId").unwrap_or(DEFAULT_VPC);
    if name.len() > 255 || description.len() > 255 || name.starts_with("sg-") {
        return Err(ApiError::invalid_value(
            "GroupName and GroupDescription can have at most 255 characters, and GroupName cannot start with sg-.",
        ));
    }
    if call.metadata.security_groups.values().any(|one| one.vpc == vpc && one.name.eq_ignore_ascii_case(name))
    {
        let text = format!("The security group '{name}' already exists for VPC '{vpc}'");
        return Err(ApiError::new("InvalidGroup.Duplicate", text));
    }
    let (id, tags) = (new_id("sg"), requested_tags(call));
    let response = success()
        .text_element("groupId", &id)
        .text_element("securityGroupArn", arn(call, "security-group", &id))
        .append(&render_tags(&tags));
    let group = SecurityGroup {
        name: name.to_owned(),
        description: description.to_owned(),
        vpc: vpc.to_owned(),
        tags,
    };
    call.metadata.security_group_rules.insert(new_id("sgr"), rules::Rule::allow_all_egress(&id));
    call.metadata.security_groups.insert(id, group);
    Ok(response)
}

pub(crate) fn describe_groups(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    const FILTERS: [&str; 5] = ["group-id", "group-name", "description", "vpc-id", "owner-id"];
    let by_id = call.fields.string_list("GroupId").into_iter().map(|id| existing_group(call, &id));
    let by_name = call.fields.string_list("GroupName").into_iter().map(|name| group_by_name(call, &name));
    let requested = by_id.chain(by_name).collect::<Result<Vec<_>, _>>()?;
    let describe = |(id, group): (&String, &SecurityGroup)| {
        let values = [id.as_str(), &group.name, &group.description, &group.vpc, ACCOUNT_ID];
        let own = FILTERS.into_iter().zip(values).map(|(name, value)| (name.to_owned(), value.to_owned()));
        let xml = Xml::default()
            .text_element("ownerId", ACCOUNT_ID)
            .text_element("groupId", id)
            .text_element("groupName", &group.name)
            .text_element("groupDescription", &group.description)
            .text_element("vpcId", &group.vpc)
            .text_element("securityGroupArn", arn(call, "security-group", id))
            .append(&rules::render_permissions(call, id))
            .append(&render_tags(&group.tags));
        let properties = own.chain(rules::filter_properties(call, id)).collect();
        Listed { id: id.clone(), tags: group.tags.clone(), properties, xml }
    };
    let groups = call.metadata.security_groups.iter();
    let all = groups.filter(|(id, _)| requested.is_empty() || requested.contains(id)).map(describe).collect();
    render_list(call, "securityGroupInfo", |name| FILTERS.contains(&name) || rules::is_filter(name), all)
}

pub(crate) fn delete_group(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let id = requested_group(call)?;
    let is_attached = call.platform.clusters().iter().any(|cluster| {
        let stored = call.metadata.clusters.get(&cluster.name);
        stored.is_some_and(|stored| stored.attributes.string_list(SECURITY_GROUPS).contains(&id))
    });
    if is_attached || call.metadata.security_group_rules.values().any(|rule| rule.depends_on(&id)) {
        return Err(ApiError::new("DependencyViolation", format!("resource {id} has a dependent object")));
    }
    call.metadata.security_groups.remove(&id);
    call.metadata.security_group_rules.retain(|_, rule| rule.group != id);
    Ok(success().text_element("groupId", id))
}

/// Handles `DescribeNetworkInterfaces`, which Terraform calls before it deletes a group. No interfaces exist.
pub(crate) fn describe_network_interfaces(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    if let Some(id) = call.fields.string_list("NetworkInterfaceId").first() {
        let text = format!("The networkInterface ID '{id}' does not exist");
        return Err(ApiError::new("InvalidNetworkInterfaceID.NotFound", text));
    }
    render_list(call, "networkInterfaceSet", |_| true, Vec::new())
}

/// Changes the tags of each resource in the request's `ResourceId`.
fn update_tags(call: &mut ApiCall<'_>, update: impl Fn(&mut Tags)) -> Result<Xml, ApiError> {
    call.fields.required("ResourceId.1")?;
    for id in call.fields.string_list("ResourceId") {
        let tags = if id.starts_with("sgr-") {
            &mut call.metadata.security_group_rules.get_mut(&id).ok_or_else(|| rules::not_found(&id))?.tags
        } else {
            &mut call.metadata.security_groups.get_mut(&id).ok_or_else(|| group_not_found(&id))?.tags
        };
        update(tags);
    }
    Ok(success())
}

pub(crate) fn create_tags(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let added = call.fields.tags("Tag");
    update_tags(call, |tags| tags.extend(added.clone()))
}

/// Handles `DeleteTags`. A tag with a value is deleted only if the value matches, and an empty list deletes all tags.
pub(crate) fn delete_tags(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let requested = call.fields.members("Tag");
    let is_requested = |key: &str, value: &str| {
        requested.iter().any(|tag| {
            tag.get("Key") == Some(key) && tag.get_including_empty("Value").is_none_or(|given| given == value)
        })
    };
    update_tags(call, |tags| tags.retain(|key, value| !requested.is_empty() && !is_requested(key, value)))
}
