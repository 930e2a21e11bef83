//! EC2 actions on the rules of security groups.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};

use serde::{Deserialize, Serialize};

use super::{
    Listed, arn, group_by_name, new_id, render_list, render_tags, requested_group, requested_tags, success,
};
use crate::call_context::{ACCOUNT_ID, ApiCall};
use crate::error::ApiError;
use crate::metadata::Tags;
use crate::query_fields::RequestFields;
use crate::xml::Xml;

const ALL_PROTOCOLS: &str = "-1";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Direction {
    Ingress,
    Egress,
}

/// The kind of a rule's source or destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum PeerKind {
    Ipv4,
    Ipv6,
    PrefixList,
    Group,
}

/// The names that EC2 uses for one kind of peer.
struct PeerNames {
    /// The list in a request's `IpPermissions`, and the field of its members. A response has the same names with a
    /// lower-case first letter.
    permission: (&'static str, &'static str),
    /// The field in `ModifySecurityGroupRules`.
    update: &'static str,
    /// The path of the element in a rule's description.
    rule: &'static str,
    /// The last part of the filter's name.
    filter: &'static str,
}

impl PeerKind {
    const ALL: [PeerKind; 4] = [PeerKind::Ipv4, PeerKind::Ipv6, PeerKind::PrefixList, PeerKind::Group];

    fn names(self) -> PeerNames {
        let (permission, update, rule, filter) = match self {
            PeerKind::Ipv4 => (("IpRanges", "CidrIp"), "CidrIpv4", "cidrIpv4", "cidr"),
            PeerKind::Ipv6 => (("Ipv6Ranges", "CidrIpv6"), "CidrIpv6", "cidrIpv6", "ipv6-cidr"),
            PeerKind::PrefixList => {
                (("PrefixListIds", "PrefixListId"), "PrefixListId", "prefixListId", "prefix-list-id")
            }
            PeerKind::Group => {
                (("Groups", "GroupId"), "ReferencedGroupId", "referencedGroupInfo/groupId", "group-id")
            }
        };
        PeerNames { permission, update, rule, filter }
    }

    fn check(self, peer: &str) -> Result<(), ApiError> {
        let (address, length) = peer.split_once('/').unwrap_or_default();
        let fits = |bits: u8| length.parse::<u8>().is_ok_and(|length| length <= bits);
        let is_valid = match self {
            PeerKind::Ipv4 => address.parse::<Ipv4Addr>().is_ok() && fits(32),
            PeerKind::Ipv6 => address.parse::<Ipv6Addr>().is_ok() && fits(128),
            PeerKind::PrefixList | PeerKind::Group => true,
        };
        is_valid
            .then_some(())
            .ok_or_else(|| ApiError::invalid_value(format!("CIDR block {peer} is malformed")))
    }
}

/// The traffic that a rule allows. A group cannot have two rules for the same traffic in one direction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Traffic {
    protocol: String,
    /// The first and last port. -1 stands for all ports.
    ports: (i32, i32),
    peer_kind: PeerKind,
    peer: String,
}

impl Traffic {
    /// Reads the protocol and the ports from `fields`.
    fn parse(fields: &RequestFields, peer_kind: PeerKind, peer: &str) -> Result<Traffic, ApiError> {
        peer_kind.check(peer)?;
        let protocol = match fields.required("IpProtocol")?.to_ascii_lowercase().as_str() {
            ALL_PROTOCOLS | "all" => ALL_PROTOCOLS.to_owned(),
            "1" => "icmp".to_owned(),
            "6" => "tcp".to_owned(),
            "17" => "udp".to_owned(),
            "58" => "icmpv6".to_owned(),
            name @ ("icmp" | "tcp" | "udp" | "icmpv6") => name.to_owned(),
            number if number.parse::<u8>().is_ok() => number.to_owned(),
            other => {
                return Err(ApiError::invalid_value(format!("Invalid value '{other}' for IP protocol.")));
            }
        };
        let port = |name: &str| {
            let port = fields.get(name).map_or(Ok(-1), str::parse::<i32>).ok();
            port.filter(|port| (-1..=65_535).contains(port))
                .ok_or_else(|| ApiError::invalid_value(format!("{name} must be between -1 and 65535.")))
        };
        let ports = if protocol == ALL_PROTOCOLS { (-1, -1) } else { (port("FromPort")?, port("ToPort")?) };
        if matches!(protocol.as_str(), "tcp" | "udp") && !(0..=ports.1).contains(&ports.0) {
            return Err(ApiError::invalid_value("A TCP or UDP rule needs a range from FromPort to ToPort."));
        }
        Ok(Traffic { protocol, ports, peer_kind, peer: peer.to_owned() })
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Rule {
    /// ID of the security group.
    pub(super) group: String,
    direction: Direction,
    traffic: Traffic,
    description: Option<String>,
    pub(super) tags: Tags,
}

impl Rule {
    /// Returns the rule that every new group has.
    pub(super) fn allow_all_egress(group: &str) -> Rule {
        let (protocol, peer) = (ALL_PROTOCOLS.to_owned(), "0.0.0.0/0".to_owned());
        let traffic = Traffic { protocol, ports: (-1, -1), peer_kind: PeerKind::Ipv4, peer };
        Rule {
            group: group.to_owned(),
            direction: Direction::Egress,
            traffic,
            description: None,
            tags: Tags::new(),
        }
    }

    /// Returns whether the rule belongs to another group and refers to this one.
    pub(super) fn depends_on(&self, group: &str) -> bool {
        self.group != group && self.traffic.peer == group
    }

    fn is_duplicate_of(&self, other: &Rule) -> bool {
        self.group == other.group && self.direction == other.direction && self.traffic == other.traffic
    }

    fn render(&self, call: &ApiCall<'_>, id: &str) -> Xml {
        let Traffic { protocol, ports, peer_kind, peer } = &self.traffic;
        Xml::default()
            .text_element("securityGroupRuleId", id)
            .text_element("securityGroupRuleArn", arn(call, "security-group-rule", id))
            .text_element("groupId", &self.group)
            .text_element("groupOwnerId", ACCOUNT_ID)
            .text_element("isEgress", self.direction == Direction::Egress)
            .text_element("ipProtocol", protocol)
            .text_element("fromPort", ports.0)
            .text_element("toPort", ports.1)
            .nested_element(peer_kind.names().rule, peer)
            .optional_element("description", self.description.as_ref())
            .append(&render_tags(&self.tags))
    }
}

pub(super) fn not_found(id: &str) -> ApiError {
    let text = format!("The security group rule ID '{id}' does not exist");
    ApiError::new("InvalidSecurityGroupRuleId.NotFound", text)
}

fn rules_of<'a>(call: &'a ApiCall<'_>, group: &str) -> Vec<&'a Rule> {
    call.metadata.security_group_rules.values().filter(|rule| rule.group == group).collect()
}

/// Renders a group's rules as permissions, each of which lists the peers for one protocol and port range.
pub(super) fn render_permissions(call: &ApiCall<'_>, group: &str) -> Xml {
    let element = |name: &str| name[..1].to_ascii_lowercase() + &name[1..];
    let render = |((protocol, ports), rules): ((&str, (i32, i32)), Vec<&Rule>)| {
        let ports = (protocol != ALL_PROTOCOLS).then_some(ports);
        let xml = Xml::default()
            .text_element("ipProtocol", protocol)
            .optional_element("fromPort", ports.map(|ports| ports.0))
            .optional_element("toPort", ports.map(|ports| ports.1));
        PeerKind::ALL.into_iter().fold(xml, |xml, kind| {
            let (list, field) = kind.names().permission;
            let peers = rules.iter().filter(|rule| rule.traffic.peer_kind == kind).map(|rule| {
                Xml::default()
                    .text_element(&element(field), &rule.traffic.peer)
                    .optional_element("userId", (kind == PeerKind::Group).then_some(ACCOUNT_ID))
                    .optional_element("description", rule.description.as_ref())
            });
            xml.list(&element(list), "item", peers)
        })
    };
    let mut xml = Xml::default();
    for (list, direction) in
        [("ipPermissions", Direction::Ingress), ("ipPermissionsEgress", Direction::Egress)]
    {
        let mut permissions = BTreeMap::<_, Vec<_>>::new();
        for rule in rules_of(call, group).into_iter().filter(|rule| rule.direction == direction) {
            permissions.entry((rule.traffic.protocol.as_str(), rule.traffic.ports)).or_default().push(rule);
        }
        xml = xml.list(list, "item", permissions.into_iter().map(render));
    }
    xml
}

/// Returns whether a filter of `DescribeSecurityGroups` selects groups by their rules.
pub(super) fn is_filter(name: &str) -> bool {
    name.strip_prefix("egress.").unwrap_or(name).strip_prefix("ip-permission.").is_some_and(|property| {
        matches!(property, "protocol" | "from-port" | "to-port")
            || PeerKind::ALL.iter().any(|kind| kind.names().filter == property)
    })
}

/// Returns the names and values by which filters select a group through its rules.
pub(super) fn filter_properties(call: &ApiCall<'_>, group: &str) -> Vec<(String, String)> {
    let properties = |rule: &Rule| {
        let Traffic { protocol, ports, peer_kind, peer } = rule.traffic.clone();
        let prefix = if rule.direction == Direction::Egress { "egress." } else { "" };
        let (from, to) = (ports.0.to_string(), ports.1.to_string());
        [("protocol", protocol), ("from-port", from), ("to-port", to), (peer_kind.names().filter, peer)]
            .map(|(name, value)| (format!("{prefix}ip-permission.{name}"), value))
    };
    rules_of(call, group).into_iter().flat_map(properties).collect()
}

/// Stores a new or changed rule, unless the group has another one for the same traffic.
fn save(call: &mut ApiCall<'_>, id: String, rule: Rule) -> Result<(), ApiError> {
    let rules = &mut call.metadata.security_group_rules;
    if rules.iter().any(|(other_id, other)| *other_id != id && other.is_duplicate_of(&rule)) {
        let text = format!("the specified rule for the peer {} already exists", rule.traffic.peer);
        return Err(ApiError::new("InvalidPermission.Duplicate", text));
    }
    rules.insert(id, rule);
    Ok(())
}

impl Direction {
    /// Returns one rule for each peer in the request's `IpPermissions`, and in its top-level fields.
    fn requested_rules(self, call: &ApiCall<'_>, group: &str) -> Result<Vec<Rule>, ApiError> {
        let rule = |traffic, description: Option<&str>| Rule {
            group: group.to_owned(),
            direction: self,
            traffic,
            description: description.map(str::to_owned),
            tags: requested_tags(call),
        };
        let mut rules = Vec::new();
        if let Some(block) = call.fields.get("CidrIp") {
            rules.push(rule(Traffic::parse(call.fields, PeerKind::Ipv4, block)?, None));
        }
        if let Some(name) = call.fields.get("SourceSecurityGroupName") {
            rules
                .push(rule(Traffic::parse(call.fields, PeerKind::Group, &group_by_name(call, name)?)?, None));
        }
        for permission in call.fields.members("IpPermissions") {
            for kind in PeerKind::ALL {
                let (list, field) = kind.names().permission;
                for member in permission.members(list) {
                    let peer = match (member.get(field), member.get("GroupName")) {
                        (None, Some(name)) => group_by_name(call, name)?,
                        _ => member.required(field)?.to_owned(),
                    };
                    rules.push(rule(Traffic::parse(&permission, kind, &peer)?, member.get("Description")));
                }
            }
        }
        if rules.is_empty() {
            return Err(ApiError::new(
                "MissingParameter",
                "The request must name a source or a destination.",
            ));
        }
        Ok(rules)
    }

    pub(crate) fn authorize(self, call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
        let mut rendered = Vec::new();
        for rule in self.requested_rules(call, &requested_group(call)?)? {
            let id = new_id("sgr");
            rendered.push(rule.render(call, &id));
            save(call, id, rule)?;
        }
        Ok(success().list("securityGroupRuleSet", "item", rendered))
    }

    pub(crate) fn revoke(self, call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
        let (group, mut ids) = (requested_group(call)?, call.fields.string_list("SecurityGroupRuleId"));
        if ids.is_empty() {
            let text = "The specified rule does not exist in this security group.";
            for requested in self.requested_rules(call, &group)? {
                let found = call
                    .metadata
                    .security_group_rules
                    .iter()
                    .find(|(_, rule)| rule.is_duplicate_of(&requested));
                ids.push(found.ok_or_else(|| ApiError::new("InvalidPermission.NotFound", text))?.0.clone());
            }
        }
        let mut rendered = Vec::new();
        for id in ids {
            let rule = call.metadata.security_group_rules.remove(&id);
            let rule = rule.filter(|rule| rule.group == group && rule.direction == self);
            rendered.push(rule.ok_or_else(|| not_found(&id))?.render(call, &id));
        }
        Ok(success().list("revokedSecurityGroupRuleSet", "item", rendered))
    }
}

pub(crate) fn describe(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    const FILTERS: [&str; 2] = ["group-id", "security-group-rule-id"];
    let (rules, requested) =
        (&call.metadata.security_group_rules, call.fields.string_list("SecurityGroupRuleId"));
    if let Some(missing) = requested.iter().find(|id| !rules.contains_key(*id)) {
        return Err(not_found(missing));
    }
    let describe = |(id, rule): (&String, &Rule)| Listed {
        id: id.clone(),
        tags: rule.tags.clone(),
        properties: FILTERS.map(str::to_owned).into_iter().zip([rule.group.clone(), id.clone()]).collect(),
        xml: rule.render(call, id),
    };
    let all =
        rules.iter().filter(|(id, _)| requested.is_empty() || requested.contains(id)).map(describe).collect();
    render_list(call, "securityGroupRuleSet", |name| FILTERS.contains(&name), all)
}

pub(crate) fn modify(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let group = requested_group(call)?;
    for update in call.fields.members("SecurityGroupRule") {
        let (id, fields) = (update.required("SecurityGroupRuleId")?, update.structure("SecurityGroupRule"));
        let before = call.metadata.security_group_rules.get(id).filter(|rule| rule.group == group);
        let before = before.cloned().ok_or_else(|| not_found(id))?;
        // As on EC2, a rule keeps its kind of peer.
        let kind = before.traffic.peer_kind;
        let traffic = Traffic::parse(&fields, kind, fields.required(kind.names().update)?)?;
        let description = fields.get("Description").map(str::to_owned);
        save(call, id.to_owned(), Rule { traffic, description, ..before })?;
    }
    Ok(success())
}
