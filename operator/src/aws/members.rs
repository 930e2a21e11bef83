//! Which instance, as AWS's clients call it, is in which pod. Pure.
//!
//! Clients choose the names of instances and remove any of them; pods are numbered, and the last one goes first. So the
//! resource has the names in the order of the pods, in an annotation. Where an instance is removed, the last one takes its pod.
//! One that is called like a pod of the cluster has that pod as soon as there are so many.

use crds::cluster::{AuroraCluster, Mode};
use crds::names::ClusterName;
use crds::rules::INSTANCES_MAX;
use kube::ResourceExt;
use serde_json::{Map, Value, json};

use super::endpoints;

/// Annotation: the names of the instances. Empty: there are none, and the cluster is hibernated.
pub(super) const ANNOTATION_INSTANCES: &str = "borealis.dev/aws-instances";
/// Where nobody says otherwise.
const TIER: u8 = 1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) name: String,
    pub(super) tier: u8,
}

/// The instances by the numbers of their pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Members {
    cluster: ClusterName,
    all: Vec<Member>,
}

impl Members {
    /// `None`: the name of the resource cannot be that of a cluster.
    pub(super) fn of(resource: &AuroraCluster) -> Option<Members> {
        let (cluster, spec) = (ClusterName::new(&resource.name_any())?, &resource.spec);
        let said = resource.annotations().get(ANNOTATION_INSTANCES);
        let mut names: Vec<String> =
            said.into_iter().flat_map(|names| names.split_whitespace()).map(str::to_owned).collect();
        if names.is_empty() && said.is_some() && spec.hibernated {
            return Some(Members { cluster, all: vec![] });
        }
        let count = u16::try_from(spec.instances.clamp(1, INSTANCES_MAX)).expect("it is in range");
        names.truncate(count.into());
        // Somebody else has added those that have no name.
        while names.len() < count.into() {
            let next = u16::try_from(names.len()).expect("it is below the count");
            let mut free = std::iter::once(next).chain(0..count).map(|ordinal| cluster.instance(ordinal));
            names.push(free.find(|name| !names.contains(name)).expect("there are more than are taken"));
        }
        let tier = |pod: String| spec.promotion_tiers.get(&pod).and_then(|tier| u8::try_from(*tier).ok());
        let member = |(name, ordinal)| {
            let tier = tier(cluster.instance(ordinal)).unwrap_or(TIER);
            Member { name, tier }
        };
        let all = names.into_iter().zip(0_u16..).map(member).collect();
        let mut members = Members { cluster, all };
        members.arrange();
        Some(members)
    }

    /// Who is called like a pod gets that pod.
    fn arrange(&mut self) {
        let count = self.all.len();
        let own = |member: &Member| self.cluster.ordinal_of(&member.name).map(usize::from);
        let mut wanted: Vec<Option<usize>> = self.all.iter().map(own).collect();
        for _ in 0..count {
            let astray = |(place, own): (usize, &Option<usize>)| {
                own.filter(|own| *own < count && *own != place).map(|own| (place, own))
            };
            let Some((place, own)) = wanted.iter().enumerate().find_map(astray) else { return };
            // Names differ, so each exchange brings one to its place for good.
            self.all.swap(place, own);
            wanted.swap(place, own);
        }
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    /// The members with the names of their pods.
    pub(super) fn pods(&self) -> impl Iterator<Item = (String, &Member)> {
        self.all.iter().zip(0..).map(|(member, ordinal)| (self.cluster.instance(ordinal), member))
    }

    /// The instance in a pod.
    pub(super) fn name(&self, pod: &str) -> Option<&str> {
        self.pods().find(|(own, _)| own == pod).map(|(_, member)| member.name.as_str())
    }

    /// The pod of an instance.
    pub(super) fn pod(&self, name: &str) -> Result<String, String> {
        let found = self.pods().find(|(_, member)| member.name == name);
        found.map(|(pod, _)| pod).ok_or_else(|| format!("there is no instance {name}"))
    }

    pub(super) fn add(&mut self, name: &str, tier: u8) -> Result<(), String> {
        if self.all.len() >= usize::try_from(INSTANCES_MAX).expect("it is small") {
            return Err(format!("a cluster has {INSTANCES_MAX} instances at most"));
        }
        self.all.push(Member { name: name.to_owned(), tier });
        self.arrange();
        Ok(())
    }

    pub(super) fn remove(&mut self, name: &str) {
        if let Some(place) = self.all.iter().position(|member| member.name == name) {
            self.all.swap_remove(place);
            self.arrange();
        }
    }

    pub(super) fn set_tier(&mut self, name: &str, tier: u8) {
        self.all.iter_mut().filter(|member| member.name == name).for_each(|member| member.tier = tier);
    }

    /// What is to change about the resource so that these are its instances.
    pub(super) fn patch(&self, now: &AuroraCluster) -> Value {
        let names: Vec<&str> = self.all.iter().map(|member| member.name.as_str()).collect();
        let mut spec = json!({ "instances": names.len().max(1) });
        let before = Members::of(now);
        if names.is_empty() || before.as_ref().is_some_and(|before| before.all.is_empty()) {
            spec["hibernated"] = names.is_empty().into();
        }
        let moved = before.map(|before| endpoints::moved(now, &before, self)).unwrap_or_default();
        if !moved.is_empty() {
            spec["endpoints"] = moved.into();
        }
        if now.spec.mode == Mode::SingleMaster {
            let before = now.spec.promotion_tiers.keys().map(|pod| (pod.clone(), Value::Null));
            let said = self.pods().filter(|(_, member)| member.tier != TIER);
            let said = said.map(|(pod, member)| (pod, member.tier.into()));
            spec["promotionTiers"] = before.chain(said).collect::<Map<_, _>>().into();
        }
        json!({ "metadata": { "annotations": { ANNOTATION_INSTANCES: names.join(" ") } }, "spec": spec })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resource(names: Option<&str>, instances: i32) -> AuroraCluster {
        let mut resource = AuroraCluster::new("shop", Default::default());
        resource.spec.instances = instances;
        let names = names.map(|names| (ANNOTATION_INSTANCES.to_owned(), names.to_owned()));
        resource.metadata.annotations = Some(names.into_iter().collect());
        resource
    }

    fn names(resource: &AuroraCluster) -> String {
        let members = Members::of(resource).expect("the name is well-formed");
        members.all.into_iter().map(|member| member.name).collect::<Vec<_>>().join(" ")
    }

    /// The resource after the patch, as the API server would have it.
    fn patched(mut resource: AuroraCluster, members: &Members) -> AuroraCluster {
        let patch = members.patch(&resource);
        let (spec, notes) = (&patch["spec"], &patch["metadata"]["annotations"]);
        resource.spec.instances = spec["instances"].as_i64().expect("a number") as i32;
        resource.spec.hibernated = spec["hibernated"].as_bool().unwrap_or(resource.spec.hibernated);
        for (pod, tier) in spec["promotionTiers"].as_object().expect("tiers") {
            match tier.as_i64() {
                Some(tier) => resource.spec.promotion_tiers.insert(pod.clone(), tier as i32),
                None => resource.spec.promotion_tiers.remove(pod),
            };
        }
        let all = notes[ANNOTATION_INSTANCES].as_str().expect("names").to_owned();
        resource.metadata.annotations = Some([(ANNOTATION_INSTANCES.to_owned(), all)].into());
        resource
    }

    #[test]
    fn pods_that_nobody_has_named_are_called_as_they_are() {
        assert_eq!(names(&resource(None, 2)), "shop-0 shop-1");
        assert_eq!(names(&resource(Some("a b"), 3)), "a b shop-2");
        assert_eq!(names(&resource(Some("a b c"), 2)), "a b", "somebody has scaled it down");
        assert_eq!(names(&resource(Some("shop-3 b c"), 4)), "shop-0 b c shop-3");
        assert_eq!(names(&resource(Some("shop-7 shop-0"), 2)), "shop-0 shop-7");
    }

    #[test]
    fn instances_come_and_go_in_any_order() {
        let mut resource = resource(Some(""), 1);
        resource.spec.hibernated = true;
        let mut members = Members::of(&resource).expect("it is well-formed");
        assert_eq!(members.len(), 0);
        for (name, tier) in [("shop-1", 1), ("b", 5), ("shop-0", 0)] {
            members.add(name, tier).expect("there is room");
            resource = patched(resource, &members);
            members = Members::of(&resource).expect("it is well-formed");
        }
        assert_eq!((names(&resource).as_str(), resource.spec.hibernated), ("shop-0 shop-1 b", false));
        assert_eq!(members.pod("b"), Ok("shop-2".to_owned()));
        let tiers = |resource: &AuroraCluster| {
            resource
                .spec
                .promotion_tiers
                .iter()
                .map(|(pod, tier)| format!("{pod}:{tier}"))
                .collect::<String>()
        };
        assert_eq!(tiers(&resource), "shop-0:0shop-2:5");
        members.remove("shop-0");
        resource = patched(resource, &members);
        assert_eq!((names(&resource).as_str(), tiers(&resource).as_str()), ("b shop-1", "shop-0:5"));
        for name in ["shop-1", "b"] {
            members.remove(name);
            resource = patched(resource, &members);
        }
        assert_eq!((names(&resource).as_str(), resource.spec.hibernated), ("", true));
        assert_eq!(resource.spec.instances, 1, "none is not allowed");
    }

    #[test]
    fn a_cluster_that_is_hibernated_has_its_instances_still() {
        let mut resource = resource(Some("a b"), 2);
        resource.spec.hibernated = true;
        let members = Members::of(&resource).expect("it is well-formed");
        assert_eq!(members.len(), 2);
        assert!(members.patch(&resource)["spec"].get("hibernated").is_none());
    }
}
