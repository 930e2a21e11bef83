//! RDS actions on cluster parameter groups and DB parameter groups. The two kinds differ only in their names and
//! in the resources that use them.

use std::collections::BTreeMap;

use crate::call_context::ApiCall;
use crate::engine::{DEFAULT_SIZE, MAJOR_VERSIONS, MajorVersion};
use crate::error::ApiError;
use crate::metadata::{ApiMetadata, GroupParameter, ParameterGroup, ResourceMetadata};
use crate::platform::DbCluster;
use crate::server_parameters;
use crate::xml::Xml;

const MAX_PARAMETERS_PER_REQUEST: usize = 20;
const MAX_NAME_LENGTH: usize = 255;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GroupKind {
    Cluster,
    Instance,
}

fn version_of_default_group(name: &str) -> Option<&'static MajorVersion> {
    MAJOR_VERSIONS.into_iter().find(|major| major.default_group() == name)
}

impl GroupKind {
    /// Returns the name of the group's response element, which is also the prefix of related names.
    fn element(self) -> &'static str {
        match self {
            GroupKind::Cluster => "DBClusterParameterGroup",
            GroupKind::Instance => "DBParameterGroup",
        }
    }

    /// Returns the name of the request field, response element and stored attribute that holds a group's name.
    pub(crate) fn name_field(self) -> &'static str {
        match self {
            GroupKind::Cluster => "DBClusterParameterGroupName",
            GroupKind::Instance => "DBParameterGroupName",
        }
    }

    fn arn_resource_type(self) -> &'static str {
        match self {
            GroupKind::Cluster => "cluster-pg",
            GroupKind::Instance => "pg",
        }
    }

    fn groups(self, metadata: &ApiMetadata) -> &BTreeMap<String, ParameterGroup> {
        match self {
            GroupKind::Cluster => &metadata.parameter_groups,
            GroupKind::Instance => &metadata.db_parameter_groups,
        }
    }

    fn groups_mut(self, metadata: &mut ApiMetadata) -> &mut BTreeMap<String, ParameterGroup> {
        match self {
            GroupKind::Cluster => &mut metadata.parameter_groups,
            GroupKind::Instance => &mut metadata.db_parameter_groups,
        }
    }

    /// Returns the name of the group that a cluster or instance uses.
    pub(crate) fn group_of(self, stored: &ResourceMetadata, cluster: &ResourceMetadata) -> String {
        self.custom_group_of(stored)
            .unwrap_or_else(|| MajorVersion::of_cluster(&cluster.attributes).default_group())
    }

    fn custom_group_of(self, stored: &ResourceMetadata) -> Option<String> {
        stored
            .attributes
            .get(self.name_field())
            .map(str::to_ascii_lowercase)
            .filter(|name| version_of_default_group(name).is_none())
    }

    /// Fails if a cluster or instance uses a group for another major version.
    pub(crate) fn check_family(
        self,
        metadata: &ApiMetadata,
        stored: &ResourceMetadata,
        major: &MajorVersion,
    ) -> Result<(), ApiError> {
        match self.custom_group_of(stored).and_then(|name| self.groups(metadata).get_key_value(&name)) {
            Some((name, group)) if group.family != major.family => {
                Err(ApiError::invalid_combination(format!(
                    "The parameter group {name} has the family {}, but this engine version needs {}.",
                    group.family, major.family
                )))
            }
            _ => Ok(()),
        }
    }

    /// Returns the parameters of the group that a cluster or instance uses. A default group has none.
    pub(crate) fn parameters_of(
        self,
        metadata: &ApiMetadata,
        stored: &ResourceMetadata,
    ) -> BTreeMap<String, GroupParameter> {
        self.custom_group_of(stored)
            .and_then(|name| self.groups(metadata).get(&name))
            .map(|group| group.parameters.clone())
            .unwrap_or_default()
    }

    /// Looks up a group by name, including the default group.
    pub(crate) fn find(self, metadata: &ApiMetadata, name: &str) -> Result<ParameterGroup, ApiError> {
        let scope = if self == GroupKind::Cluster { "cluster " } else { "" };
        let default = |major: &MajorVersion| ParameterGroup {
            family: major.family.to_owned(),
            description: format!("Default {scope}parameter group for {}", major.family),
            parameters: BTreeMap::new(),
        };
        let found =
            self.groups(metadata).get(name).cloned().or_else(|| version_of_default_group(name).map(default));
        found.ok_or_else(|| {
            ApiError::new("DBParameterGroupNotFound", format!("{} not found: {name}", self.element()))
        })
    }

    /// Fails if the request's `field` names a group that does not exist.
    pub(crate) fn check_reference(self, call: &ApiCall<'_>, field: &str) -> Result<(), ApiError> {
        let Some(name) = call.fields.get(field) else { return Ok(()) };
        self.find(call.metadata, &name.to_ascii_lowercase()).map(drop).map_err(|missing| match self {
            GroupKind::Cluster => ApiError::new("DBClusterParameterGroupNotFound", missing.message),
            GroupKind::Instance => missing,
        })
    }

    /// Returns the clusters that use a group, or whose instances do.
    fn users(self, call: &ApiCall<'_>, name: &str) -> Vec<DbCluster> {
        let uses = |stored: Option<&ResourceMetadata>| {
            stored.is_some_and(|stored| self.custom_group_of(stored).as_deref() == Some(name))
        };
        let mut clusters = call.platform.clusters();
        clusters.retain(|cluster| match self {
            GroupKind::Cluster => uses(call.metadata.clusters.get(&cluster.name)),
            GroupKind::Instance => {
                cluster.instances.iter().any(|one| uses(call.metadata.instances.get(&one.name)))
            }
        });
        clusters
    }

    fn render(self, call: &ApiCall<'_>, name: &str, group: &ParameterGroup) -> Xml {
        Xml::default()
            .text_element(self.name_field(), name)
            .text_element("DBParameterGroupFamily", &group.family)
            .text_element("Description", &group.description)
            .text_element(&format!("{}Arn", self.element()), call.arn(self.arn_resource_type(), name))
    }

    pub(crate) fn create(self, call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
        let name = call.fields.new_name(self.name_field(), MAX_NAME_LENGTH)?;
        let family = call.fields.required("DBParameterGroupFamily")?.to_owned();
        let description = call.fields.required("Description")?.to_owned();
        let families = MAJOR_VERSIONS.map(|major| major.family);
        if !families.contains(&family.as_str()) {
            return Err(ApiError::invalid_value(format!(
                "ParameterGroupFamily {family} is not a valid parameter group family. Use {}.",
                families.join(" or ")
            )));
        }
        if self.groups(call.metadata).contains_key(&name) {
            let text = format!("Parameter group {name} already exists");
            return Err(ApiError::new("DBParameterGroupAlreadyExists", text));
        }
        let group = ParameterGroup { family, description, parameters: BTreeMap::new() };
        let rendered = self.render(call, &name, &group);
        self.groups_mut(call.metadata).insert(name.clone(), group);
        call.store_request_tags(self.arn_resource_type(), &name);
        Ok(Xml::default().element(self.element(), &rendered))
    }

    pub(crate) fn describe(self, call: &ApiCall<'_>) -> Result<Xml, ApiError> {
        let names: Vec<String> = match call.fields.get(self.name_field()) {
            Some(_) => vec![call.fields.identifier(self.name_field())?],
            None => self
                .groups(call.metadata)
                .keys()
                .cloned()
                .chain(MAJOR_VERSIONS.map(MajorVersion::default_group))
                .collect(),
        };
        let render_named = |name: String| {
            let xml = self.render(call, &name, &self.find(call.metadata, &name)?);
            Ok((name, xml))
        };
        let all = names.into_iter().map(render_named).collect::<Result<_, ApiError>>()?;
        call.paginate(&format!("{}s", self.element()), self.element(), all)
    }

    /// Lists only the parameters that a user has set. Server defaults are not listed.
    pub(crate) fn describe_parameters(self, call: &ApiCall<'_>) -> Result<Xml, ApiError> {
        let group = self.find(call.metadata, &call.fields.identifier(self.name_field())?)?;
        let include_user_values = matches!(call.fields.get("Source"), None | Some("user"));
        let all: Vec<_> = group.parameters.into_iter().filter(|_| include_user_values).collect();
        let all = call.apply_filters(all, &[("parameter-name", |(name, _)| name.clone())])?;
        let render_parameter = |(name, parameter): (String, GroupParameter)| {
            let xml = Xml::default()
                .text_element("ParameterName", &name)
                .text_element("ParameterValue", &parameter.value)
                .text_element("Source", "user")
                .text_element("ApplyType", if parameter.method == "immediate" { "dynamic" } else { "static" })
                .text_element("DataType", "string")
                .text_element("IsModifiable", true)
                .text_element("ApplyMethod", &parameter.method);
            (name, xml)
        };
        call.paginate("Parameters", "Parameter", all.into_iter().map(render_parameter).collect())
    }

    /// Returns the requested group, or fails if it is the default group, which cannot be modified.
    fn requested_modifiable_group(self, call: &ApiCall<'_>) -> Result<(String, ParameterGroup), ApiError> {
        let name = call.fields.identifier(self.name_field())?;
        let group = self.find(call.metadata, &name)?;
        if version_of_default_group(&name).is_some() {
            let text = format!("Default {} cannot be modified or deleted: {name}", self.element());
            return Err(ApiError::new("InvalidDBParameterGroupState", text));
        }
        Ok((name, group))
    }

    pub(crate) fn modify(self, call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
        let (name, mut group) = self.requested_modifiable_group(call)?;
        let requested = call.fields.members("Parameters.Parameter");
        if requested.is_empty() || requested.len() > MAX_PARAMETERS_PER_REQUEST {
            return Err(ApiError::invalid_value(format!(
                "1 to {MAX_PARAMETERS_PER_REQUEST} parameters can be modified in a single request"
            )));
        }
        for one in requested {
            let (parameter, value) =
                (one.required("ParameterName")?, one.get("ParameterValue").unwrap_or_default());
            let method = one.get("ApplyMethod").unwrap_or("immediate");
            if !matches!(method, "immediate" | "pending-reboot") {
                return Err(ApiError::invalid_value(format!("Invalid apply method: {method}")));
            }
            if let Some((variable, value)) = server_parameters::to_variable(parameter, value, DEFAULT_SIZE)? {
                call.platform.check_parameter(&variable, &value).map_err(ApiError::invalid_value)?;
            }
            let (value, method) = (value.to_owned(), method.to_owned());
            group.parameters.insert(parameter.to_owned(), GroupParameter { value, method });
        }
        self.save_and_apply(call, name, group)
    }

    pub(crate) fn reset(self, call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
        let (name, mut group) = self.requested_modifiable_group(call)?;
        let requested = call.fields.members("Parameters.Parameter");
        match (call.fields.flag("ResetAllParameters")?, requested.is_empty()) {
            (Some(true), true) => group.parameters.clear(),
            (None | Some(false), false) => {
                for one in requested {
                    group.parameters.remove(one.required("ParameterName")?);
                }
            }
            _ => {
                let text = "Either ResetAllParameters or a list of Parameters is needed";
                return Err(ApiError::invalid_combination(text));
            }
        }
        self.save_and_apply(call, name, group)
    }

    /// Stores a group and applies it immediately to the clusters that use it. If a cluster rejects the new
    /// parameters, the group and the other clusters get their previous values back.
    fn save_and_apply(
        self,
        call: &mut ApiCall<'_>,
        name: String,
        group: ParameterGroup,
    ) -> Result<Xml, ApiError> {
        let before = self.groups_mut(call.metadata).insert(name.clone(), group);
        let clusters = self.users(call, &name);
        for (index, cluster) in clusters.iter().enumerate() {
            if let Err(error) = server_parameters::apply(call, cluster, &server_parameters::members(cluster))
            {
                self.groups_mut(call.metadata).extend(before.map(|before| (name, before)));
                for changed in &clusters[..index] {
                    server_parameters::apply_or_warn(call, changed, &server_parameters::members(changed));
                }
                return Err(error);
            }
        }
        Ok(Xml::default().text_element(self.name_field(), name))
    }

    pub(crate) fn delete(self, call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
        let (name, _) = self.requested_modifiable_group(call)?;
        if let Some(user) = self.users(call, &name).first() {
            let users = if self == GroupKind::Cluster { "clusters" } else { "instances" };
            let text = format!(
                "One or more database {users} are still members of this parameter group {name}: {}",
                user.name
            );
            return Err(ApiError::new("InvalidDBParameterGroupState", text));
        }
        self.groups_mut(call.metadata).remove(&name);
        call.metadata.tags.remove(&format!("{}:{name}", self.arn_resource_type()));
        Ok(Xml::default())
    }
}
