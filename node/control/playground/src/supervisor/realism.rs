//! The `realism` command, which changes how closely the cluster imitates Aurora's behaviour. The settings
//! apply to running instances and to those that start later.

use std::time::Duration;

use crds::manifest::{self, AuroraClusterManifest};
use crds::realism::RealismSpec;
use crds::validate::validate;
use tokio::time::{self, Instant};

use super::Supervisor;
use super::reconfigure::SettingsRequest;
use crate::control::{ControlReplyTarget, ControlResponse};
use crate::data_dir::DataDirError;

/// How long to wait for a starting instance to accept settings.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

impl Supervisor {
    /// Applies the `realism` settings given as command-line arguments in `words`. Without arguments, reports
    /// the current settings.
    pub(super) fn set_realism(&mut self, words: &[String], reply_to: ControlReplyTarget) {
        let mut manifest =
            manifest::parse(&self.setup.manifest).expect("the manifest was validated at startup");
        if words.is_empty() {
            return self.respond(reply_to, ControlResponse::Success(self.describe_realism(&manifest)));
        }
        let before = manifest.spec.realism.clone();
        let validation = RealismSpec::parse_args(words.iter().map(String::as_str)).and_then(|realism| {
            manifest.spec.realism = realism;
            let to_messages = |errors: Vec<_>| errors.iter().map(ToString::to_string).collect::<Vec<_>>();
            validate(&manifest).map(drop).map_err(|errors| to_messages(errors).join("\n"))
        });
        if let Err(text) = validation {
            return self.respond(reply_to, ControlResponse::Rejected(text));
        }
        if let Err(error) = self.persist_realism(&manifest, before.as_ref()) {
            return self.respond(reply_to, ControlResponse::Rejected(error.to_string()));
        }
        self.setup.settings_generation.number += 1;
        self.publish_state();
        let text = self.describe_realism(&manifest);
        let requests = self.build_settings_requests(|node_process| {
            node_process.running().is_some_and(|running| !running.paused)
        });
        self.response_tasks.spawn(async move {
            let mut unreachable = Vec::new();
            for request in requests {
                if !send_settings_with_retry(&request).await {
                    unreachable.push(request.instance);
                }
            }
            let response = match unreachable.is_empty() {
                true => ControlResponse::Success(text),
                false => ControlResponse::Rejected(format!(
                    "could not send the settings to {}, where they apply later. Result on the other instances: {text}",
                    unreachable.join(", ")
                )),
            };
            reply_to.send(response).await;
        });
    }

    fn describe_realism(&self, manifest: &AuroraClusterManifest) -> String {
        RealismSpec::describe_with_parameters(manifest.spec.realism.as_ref(), &self.setup.cluster.parameters)
    }

    /// Saves the `realism` settings, so that they also apply to instances that start later, to new snapshots,
    /// and to the next `up` without a manifest.
    fn persist_realism(
        &mut self,
        manifest: &AuroraClusterManifest,
        before: Option<&RealismSpec>,
    ) -> Result<(), DataDirError> {
        let realism = manifest.spec.realism.clone();
        if let Some(mut record) = self.setup.layout.record()? {
            record.spec.realism.clone_from(&realism);
            self.setup.layout.write_metadata(&record)?;
        }
        self.setup.cluster.resume_delay = realism.as_ref().map(RealismSpec::resume_delay).unwrap_or_default();
        let to_parameters =
            |realism: Option<&RealismSpec>| realism.map(RealismSpec::parameters).unwrap_or_default();
        let (old, new) = (to_parameters(before), to_parameters(realism.as_ref()));
        let now = &mut self.setup.cluster.parameters;
        // Remove the parameters that the old `realism` settings implied. Keep those that the user has changed
        // since then or has set in the manifest, because they override `realism`.
        now.retain(|name, value| old.get(name) != Some(value) || manifest.spec.parameters.contains_key(name));
        for (name, value) in new {
            now.entry(name).or_insert(value);
        }
        self.setup.realism = realism;
        self.setup.manifest = serde_json::to_string(manifest).expect("plain data becomes JSON");
        Ok(())
    }
}

/// Sends settings to an instance and returns whether it accepted them. Retries, because an instance that has
/// just been spawned does not listen yet.
async fn send_settings_with_retry(request: &SettingsRequest) -> bool {
    let deadline = Instant::now() + STARTUP_TIMEOUT;
    loop {
        match request.send().await {
            Ok(_) => return true,
            Err(_) if Instant::now() >= deadline => return false,
            Err(_) => time::sleep(RETRY_INTERVAL).await,
        }
    }
}
