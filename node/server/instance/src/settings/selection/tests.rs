use super::*;

const ON: &str = "binlog_format=ROW";
const OFF: &str = "";

fn parse(parameters: &str) -> Parameters {
    let pairs = parameters.split(' ').filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name.into(), value.into())).collect()
}

fn update(parameters: &str, generation: &str) -> SettingsUpdate {
    let settings = InstanceSettings { parameters: parse(parameters), tier: 1 };
    SettingsUpdate { settings, generation: generation.parse().ok(), ..SettingsUpdate::default() }
}

#[derive(Default)]
struct TestVolume {
    record: SettingsRecord,
    is_multi_master: bool,
}

impl TestVolume {
    fn start_replica(&self, name: &str, parameters: &str, generation: &str) -> SettingsSelection {
        let SettingsUpdate { settings, generation, .. } = update(parameters, generation);
        let mut instance =
            SettingsSelection::from_command_line(name.into(), self.is_multi_master, settings, generation);
        instance.compare(&self.record);
        instance
    }

    fn start_writer(&mut self, name: &str, parameters: &str, generation: &str) -> SettingsSelection {
        let mut instance = self.start_replica(name, parameters, generation);
        self.synchronize_writer(&mut instance);
        instance
    }

    fn synchronize_writer(&mut self, instance: &mut SettingsSelection) {
        instance.compare(&self.record);
        if let Some(updated) = instance.updated_record(&self.record) {
            self.record = updated;
        }
        instance.mark_stored(&self.record);
    }

    fn send(&mut self, writer: &mut SettingsSelection, update: SettingsUpdate) {
        writer.receive(update);
        self.synchronize_writer(writer);
    }

    #[track_caller]
    fn assert_shared(&self, instance: &SettingsSelection, parameters: &str) {
        let expected = parse(parameters);
        assert_eq!((&self.record.settings.parameters, &instance.settings.parameters), (&expected, &expected));
    }
}

#[test]
fn restart_with_an_old_command_line_keeps_the_sent_settings() {
    for (first, second) in [("a:1", "a:2"), ("a:1", "a:1"), ("", "a:2"), ("a:1", ""), ("", "")] {
        let mut volume = TestVolume::default();
        let mut writer = volume.start_writer("w", OFF, first);
        volume.send(&mut writer, update(ON, second));
        for name in ["w", "never a writer"] {
            let restarted = volume.start_writer(name, OFF, first);
            volume.assert_shared(&restarted, ON);
        }
    }
}

#[test]
fn newer_command_line_replaces_the_sent_settings() {
    for (first, second, third) in
        [("a:1", "a:2", "a:3"), ("a:8", "a:9", "b:1"), ("", "", "a:1"), ("", "", "")]
    {
        let mut volume = TestVolume::default();
        let mut writer = volume.start_writer("w", OFF, first);
        volume.send(&mut writer, update(ON, second));
        let edited = volume.start_writer("w", "wait_timeout=5", third);
        volume.assert_shared(&edited, "wait_timeout=5");
    }
}

#[test]
fn command_line_of_an_earlier_source_is_outdated_but_its_request_is_not() {
    let mut volume = TestVolume::default();
    volume.start_writer("w", OFF, "a:9");
    volume.start_writer("w", ON, "b:1");
    let mut orphan = volume.start_writer("x", OFF, "a:9");
    volume.assert_shared(&orphan, ON);
    volume.send(&mut orphan, update(OFF, "a:9"));
    volume.assert_shared(&orphan, OFF);
}

#[test]
fn late_request_changes_nothing() {
    let mut volume = TestVolume::default();
    let (mut one, mut other) = (volume.start_writer("w", OFF, "a:1"), volume.start_writer("x", OFF, "a:1"));
    let mut replica = volume.start_replica("r", OFF, "a:1");
    replica.receive(update(ON, "a:3"));
    replica.receive(update(OFF, "a:2"));
    replica.compare(&volume.record);
    assert_eq!(replica.settings.parameters, parse(ON));
    volume.send(&mut one, update(ON, "a:3"));
    volume.send(&mut other, update(OFF, "a:2"));
    volume.assert_shared(&other, ON);
}

#[test]
fn promoted_replica_stores_its_settings_only_if_they_are_the_newest() {
    for (first, second, third) in [("a:1", "a:2", "a:3"), ("", "", "")] {
        let mut volume = TestVolume::default();
        let mut writer = volume.start_writer("w", "wait_timeout=5", first);
        let mut replica = volume.start_replica("r", "wait_timeout=5", first);
        replica.receive(update(OFF, second));
        replica.compare(&volume.record);
        let mut promoted_at_once = replica.clone();
        let mut unchanged = TestVolume { record: volume.record.clone(), is_multi_master: false };
        unchanged.synchronize_writer(&mut promoted_at_once);
        unchanged.assert_shared(&promoted_at_once, OFF);
        volume.send(&mut writer, update(ON, third));
        volume.synchronize_writer(&mut replica);
        volume.assert_shared(&replica, ON);
    }
}

#[test]
fn command_line_without_the_refused_parameters_is_no_edit() {
    let mut volume = TestVolume::default();
    let mut writer = volume.start_writer("w", OFF, "");
    volume.send(&mut writer, update("wait_timeout=5 nonsense=1", ""));
    volume.send(&mut writer, update(ON, ""));
    let restarted = volume.start_writer("x", "wait_timeout=5", "");
    volume.assert_shared(&restarted, ON);
}

#[test]
fn hand_started_writers_keep_their_own_parameters_and_share_the_log() {
    let mut volume = TestVolume { is_multi_master: true, ..TestVolume::default() };
    volume.start_writer("w", "wait_timeout=5", "");
    let mut other = volume.start_writer("x", "wait_timeout=6", "");
    volume.start_writer("w", "wait_timeout=5 binlog_format=ROW", "");
    volume.synchronize_writer(&mut other);
    for instance in [other, volume.start_writer("x", "wait_timeout=6", "")] {
        assert_eq!(instance.settings.parameters, parse("wait_timeout=6 binlog_format=ROW"));
    }
    let edited_back = volume.start_writer("w", "wait_timeout=5", "");
    volume.assert_shared(&edited_back, "wait_timeout=5");
}

#[test]
fn restarted_replica_gets_its_tier_from_the_writer() {
    let mut volume = TestVolume::default();
    let mut writer = volume.start_writer("w", OFF, "a:1");
    volume.send(&mut writer, SettingsUpdate { tiers: [("r".into(), 15)].into(), ..update(OFF, "a:2") });
    assert_eq!(["a:1", "a:2"].map(|generation| volume.start_replica("r", OFF, generation).tier), [15, 1]);
}

#[test]
fn deferred_parameters_wait_for_a_restart_except_for_the_log_of_a_new_writer() {
    let mut volume = TestVolume::default();
    let mut writer = volume.start_writer("w", "wait_timeout=5", "a:1");
    let deferred = ["wait_timeout".into(), "binlog_format".into()].into();
    let all = "wait_timeout=6 binlog_format=ROW max_connections=9";
    volume.send(&mut writer, SettingsUpdate { deferred, ..update(all, "a:2") });
    assert_eq!(
        [false, true].map(|is_new_writer| writer.live_parameters(&parse("wait_timeout=5"), is_new_writer)),
        ["wait_timeout=5 max_connections=9", "wait_timeout=5 max_connections=9 binlog_format=ROW"].map(parse)
    );
    volume.assert_shared(&volume.start_replica("w", all, "a:2"), all);
}
