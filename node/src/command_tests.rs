//! Checks that the parser accepts every command line that `node_api::command` builds.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::time::Duration;

use clap::Parser;
use node_api::command::{
    AdminUser, ArchiveCommand, BackupOptions, BackupSource, BackupTakeoverPolicy, BootstrapStorageCommand,
    BucketOptions, CommandLine, InstanceCommand, InstanceIdentity, NODE_BINARY, NodeOptions, NodeTlsOptions,
    RebuildFromArchiveCommand, RecoverFromBackupCommand, StorageCommand,
};
use node_api::{ClusterMode, NodeTlsMode};

use crate::args::{Arguments, NodeCommand};

fn parse(line: CommandLine) -> NodeCommand {
    let arguments = Arguments::try_parse_from([OsString::from(NODE_BINARY)].into_iter().chain(line.clone()));
    arguments.unwrap_or_else(|error| panic!("{line:?} was rejected: {error}")).command
}

fn address(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

/// Returns the shared options. In this file, `full` selects whether the optional settings are present.
fn node(full: bool) -> NodeOptions {
    NodeOptions {
        cluster: "shop".into(),
        mode: if full { ClusterMode::MultiMaster } else { ClusterMode::SingleMaster },
        storage_addresses: ["a:1", "b:1", "c:1"].map(str::to_owned).into(),
        http: address(1),
        zone: full.then(|| "zone-1".into()),
        tls: NodeTlsOptions::new(if full { NodeTlsMode::Preferred } else { NodeTlsMode::Disabled }, "/peers"),
    }
}

fn bucket() -> BucketOptions {
    BucketOptions {
        bucket: "backups".into(),
        prefix: Some("eu".into()),
        endpoint: Some("http://s3".into()),
        region: Some("eu-west-1".into()),
        credentials: Some("/keys".into()),
    }
}

#[test]
fn storage_and_instance_command_lines_parse() {
    for full in [false, true] {
        let storage = StorageCommand {
            node: node(full),
            id: full.then_some(2),
            data_dir: "/my data".into(),
            listen: address(2),
            snapshots_dir: full.then(|| "/snapshots".into()),
        };
        let NodeCommand::Storage(args) = parse(storage.build()) else { panic!("expected a storage node") };
        assert_eq!((args.id, args.nodes, args.data_dir), (full.then_some(2), 3, storage.data_dir));
        assert_eq!((args.peers, args.listen), (storage.node.storage_addresses, storage.listen));
        assert_eq!((args.common.http, args.common.peers.peer_certificates.is_some()), (address(1), full));

        let explicit = InstanceIdentity::Explicit { name: "shop-4".into(), ordinal: 4, tier: 5 };
        let instance = InstanceCommand {
            node: node(full),
            identity: if full { explicit } else { InstanceIdentity::FromHostname },
            listen: address(2),
            advertised_port: full.then_some(3),
            cache_bytes: full.then_some(1 << 20),
            user: if full { AdminUser::Name("root".into()) } else { AdminUser::File("/user".into()) },
            password_file: "/password".into(),
            tls_dir: "/tls".into(),
            database: "app".into(),
            linger: full.then_some(Duration::from_secs(2)),
            parameters: [("sql_mode".to_owned(), "A,B".to_owned())].into(),
        };
        let NodeCommand::Instance(args) = parse(instance.build()) else { panic!("expected an instance") };
        assert_eq!((args.ordinal, args.tier), if full { (Some(4), 5) } else { (None, 1) });
        assert_eq!(args.parameters, Vec::from_iter(instance.parameters));
    }
}

#[test]
fn archive_command_lines_parse() {
    let ownerships =
        [BackupTakeoverPolicy::WhenFree, BackupTakeoverPolicy::TakeOver, BackupTakeoverPolicy::Drill];
    for ownership in ownerships.map(Some).into_iter().chain([None]) {
        let (full, retention) = (ownership.is_some(), Duration::from_hours(24));
        let archive = ArchiveCommand {
            node: node(full),
            dir: "/archive".into(),
            window: Duration::from_mins(1),
            listen: full.then(|| address(2)),
            backup: ownership.map(|ownership| BackupOptions { bucket: bucket(), retention, ownership }),
            snapshots_dir: full.then(|| "/snapshots".into()),
        };
        let NodeCommand::Archive(args) = parse(archive.build()) else { panic!("expected an archive") };
        assert_eq!((args.window_seconds, args.listen, args.dir), (60, archive.listen, archive.dir));
    }
}

#[test]
fn restore_command_lines_parse() {
    for full in [false, true] {
        let bootstrap = BootstrapStorageCommand {
            cluster: "shop".into(),
            archive: "shop-archive:7500".into(),
            target_time: 7,
            name: "shop@7".into(),
            data_dir: "/data".into(),
            replace: full,
            tls: node(full).tls,
        };
        let NodeCommand::Bootstrap(args) = parse(bootstrap.build()) else { panic!("expected a bootstrap") };
        assert_eq!((args.name, args.replace), (bootstrap.name, full));
    }
    let in_bucket =
        |target_time| BackupSource::Bucket { bucket: bucket(), target_time, volume: Some("ab".into()) };
    for (source, snapshot) in [
        (in_bucket(Some(7)), None),
        (in_bucket(None), Some("monday".into())),
        (BackupSource::ArchiveCopy("/archive".into()), Some("monday".into())),
    ] {
        let restore_id = Some("u-1".into());
        let recover = RecoverFromBackupCommand {
            cluster: "shop".into(),
            into: "/into".into(),
            restore_id,
            source,
            snapshot,
        };
        assert!(matches!(parse(recover.build()), NodeCommand::Recover(_)));
    }
    let rebuild =
        RebuildFromArchiveCommand { archive_dir: "/archive".into(), target_time: 7, into: "/into".into() };
    let NodeCommand::Rebuild(args) = parse(rebuild.build()) else { panic!("expected a rebuild") };
    assert_eq!((args.archive, args.into), (rebuild.archive_dir, rebuild.into));
}
