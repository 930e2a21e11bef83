{{- if and .Values.crds.create (include "operator.definition.ours" (list . "669cc11063062673" "auroraclusters.borealis.dev")) }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
    borealis.dev/fingerprint: "669cc11063062673"
  name: auroraclusters.borealis.dev
spec:
  group: borealis.dev
  names:
    categories:
    - borealis
    kind: AuroraCluster
    plural: auroraclusters
    shortNames:
    - ac
    singular: auroracluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.mode
      name: Mode
      type: string
    - jsonPath: .status.ready
      name: Ready
      type: string
    - jsonPath: .status.writer
      name: Writer
      type: string
    - jsonPath: .status.epoch
      name: Epoch
      type: integer
    - jsonPath: .status.storage.ready
      name: Storage
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.updating
      name: Updating
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.endpoints.cluster
      name: Endpoint
      priority: 1
      type: string
    - jsonPath: .status.endpoints.reader
      name: Reader
      priority: 1
      type: string
    - jsonPath: .spec.image
      name: Image
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: 'AuroraCluster is a MySQL-compatible database cluster that behaves like Amazon Aurora: database instances that share one replicated storage volume.'
        properties:
          spec:
            description: |-
              Desired state of the cluster: its database instances, their shared storage volume, and its endpoints and
              backups.
            properties:
              autoPause:
                description: |-
                  Pauses the cluster when it has had no client connection for some time, like Aurora Serverless v2 with
                  a minimum capacity of 0. A paused cluster runs no instances, and the next connection waits while they
                  start. Disabled by default.
                nullable: true
                properties:
                  after:
                    description: |-
                      How long the cluster must have no client connection before it pauses, in seconds, minutes or hours,
                      such as 300s or 5m. From 1s to 24h.
                    maxLength: 6
                    type: string
                    x-kubernetes-validations:
                    - message: autoPause.after must be a number of seconds, minutes or hours from 1s to 24h, such as 300s or 5m
                      rule: self.matches('^[1-9][0-9]{0,4}[smh]$') && duration(self) <= duration('24h')
                required:
                - after
                type: object
              backtrackWindow:
                description: |-
                  Retention period for backtrack and point-in-time recovery, in hours (up to 72h) or minutes (up to
                  999m), such as 24h or 90m. Setting this field adds an archive pod that records all writes; the
                  Backtrack condition reports the archive's state. If unset or 0, the retention is 24h when spec.backup
                  is set, and backtrack is disabled otherwise.
                maxLength: 4
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: backtrackWindow must be 0, a number of hours up to 72h, or a number of minutes up to 999m, such as 24h
                  rule: self.matches('^(0|[1-9][0-9]{0,2}m|([1-9]|[1-6][0-9]|7[0-2])h)$')
              backup:
                description: |-
                  Backup configuration: continuous backup to object storage, scheduled snapshots and VolumeSnapshots. At
                  least one of these three fields must be set. By default no backups are taken.
                nullable: true
                properties:
                  retention:
                    default: 7d
                    description: |-
                      Retention period for point-in-time recovery from object storage, in days, from 1d to 365d. Defaults to
                      7d.
                    maxLength: 4
                    type: string
                    x-kubernetes-validations:
                    - message: backup.retention must be a number of days from 1d to 365d
                      rule: self.matches('^([1-9]|[1-9][0-9]|[12][0-9][0-9]|3[0-5][0-9]|36[0-5])d$')
                  snapshots:
                    description: |-
                      Schedule for automatic snapshots. Snapshots are stored on the archive pod's volume. The Snapshots
                      condition reports the state of the snapshots.
                    nullable: true
                    properties:
                      keep:
                        default: 7
                        description: |-
                          Number of scheduled snapshots to retain, from 1 to 100; older ones are deleted. Manual snapshots are
                          not affected. Defaults to 7.
                        format: int32
                        type: integer
                        x-kubernetes-validations:
                        - message: backup.snapshots.keep must be between 1 and 100
                          rule: self >= 1 && self <= 100
                      schedule:
                        description: |-
                          Cron schedule in UTC (minute, hour, day of month, month, day of week), such as 0 3 * * *. The first
                          snapshot is taken immediately, and a missed one is taken as soon as possible.
                        maxLength: 64
                        type: string
                        x-kubernetes-validations:
                        - message: backup.snapshots.schedule must be a five-field cron expression in UTC (minute, hour, day of month, month, day of week), such as 0 3 * * *
                          rule: self.matches('^([*](/[1-9][0-9]?)?|[0-5]?[0-9](-[0-5]?[0-9](/[1-9][0-9]?)?)?)(,([*](/[1-9][0-9]?)?|[0-5]?[0-9](-[0-5]?[0-9](/[1-9][0-9]?)?)?))* ([*](/[1-9][0-9]?)?|([01]?[0-9]|2[0-3])(-([01]?[0-9]|2[0-3])(/[1-9][0-9]?)?)?)(,([*](/[1-9][0-9]?)?|([01]?[0-9]|2[0-3])(-([01]?[0-9]|2[0-3])(/[1-9][0-9]?)?)?))* ([*](/[1-9][0-9]?)?|(0?[1-9]|[12][0-9]|3[01])(-(0?[1-9]|[12][0-9]|3[01])(/[1-9][0-9]?)?)?)(,([*](/[1-9][0-9]?)?|(0?[1-9]|[12][0-9]|3[01])(-(0?[1-9]|[12][0-9]|3[01])(/[1-9][0-9]?)?)?))* ([*](/[1-9][0-9]?)?|(0?[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(-(0?[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(/[1-9][0-9]?)?)?)(,([*](/[1-9][0-9]?)?|(0?[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(-(0?[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(/[1-9][0-9]?)?)?))* ([*](/[1-9][0-9]?)?|([0-7]|sun|mon|tue|wed|thu|fri|sat)(-([0-7]|sun|mon|tue|wed|thu|fri|sat)(/[1-9][0-9]?)?)?)(,([*](/[1-9][0-9]?)?|([0-7]|sun|mon|tue|wed|thu|fri|sat)(-([0-7]|sun|mon|tue|wed|thu|fri|sat)(/[1-9][0-9]?)?)?))*$')
                    required:
                    - schedule
                    type: object
                  store:
                    description: |-
                      Object storage to which the cluster's change log and snapshots are continuously backed up. To restore
                      from this backup, use spec.bootstrap.store. The Backup condition reports the state of the backup.
                    nullable: true
                    properties:
                      s3:
                        description: The Amazon S3 or S3-compatible bucket that stores the backups.
                        properties:
                          bucket:
                            description: Name of the S3 bucket, 3 to 63 characters.
                            maxLength: 63
                            type: string
                            x-kubernetes-validations:
                            - message: s3.bucket must be 3 to 63 lowercase letters, digits, '-' or '.', and start and end with a letter or digit
                              rule: self.matches('^[a-z0-9][-.a-z0-9]{1,61}[a-z0-9]$')
                          endpoint:
                            description: URL of an S3-compatible service, such as https://minio.example:9000. Defaults to Amazon S3.
                            maxLength: 512
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: s3.endpoint must start with https:// or http://
                              rule: self.matches('^https?://.')
                          prefix:
                            description: |-
                              Prefix for all object keys in the bucket. The cluster's name is appended to the prefix. Defaults to no
                              prefix.
                            maxLength: 512
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: s3.prefix must contain only letters, digits, '-', '_', '.' and '/'
                              rule: self.matches('^[-A-Za-z0-9_./]*$')
                          region:
                            description: Region of the bucket. Defaults to us-east-1.
                            nullable: true
                            type: string
                          secretName:
                            description: |-
                              Name of a Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and optionally ca.crt if
                              the service uses a private CA. If unset, the credentials come from the standard AWS chain, such as the
                              IAM role of serviceAccountName. The playground ignores this field and uses the standard chain.
                            nullable: true
                            type: string
                          serviceAccountName:
                            description: |-
                              Name of the ServiceAccount for the archive pod, the only pod that accesses the bucket. Use it for an
                              IAM role with IRSA or EKS Pod Identity. Defaults to storageTemplate.serviceAccountName. The playground
                              ignores this field.
                            maxLength: 253
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: s3.serviceAccountName must be 1 to 253 lowercase letters, digits, '-' or '.', and start and end with a letter or digit
                              rule: self.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')
                        required:
                        - bucket
                        type: object
                    required:
                    - s3
                    type: object
                  volumeSnapshots:
                    description: |-
                      If set, a Kubernetes VolumeSnapshot of the archive pod's volume is created for each snapshot. The
                      VolumeSnapshot survives the loss of that volume and is deleted together with the snapshot.
                    nullable: true
                    properties:
                      className:
                        description: Name of the VolumeSnapshotClass to use. Defaults to the storage driver's default class.
                        maxLength: 253
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: backup.volumeSnapshots.className must be 1 to 253 lowercase letters, digits, '-' or '.', and start and end with a letter or digit
                          rule: self.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')
                    type: object
                type: object
                x-kubernetes-validations:
                - message: backup must set at least one of store, snapshots and volumeSnapshots
                  rule: has(self.store) || has(self.snapshots) || has(self.volumeSnapshots)
              bootstrap:
                description: |-
                  The cluster's initial data: at most one source (another cluster, a snapshot, a backup or a MySQL
                  server), and SQL scripts. Defaults to an empty database. In a cluster with a source, the MySQL event
                  scheduler is disabled unless parameters.event_scheduler is ON. The source cannot be changed after
                  creation.
                nullable: true
                properties:
                  import:
                    description: |-
                      Copies databases from a running MySQL or Aurora MySQL server. Its fields can be corrected until the
                      import has completed. The Imported condition reports the progress.
                    nullable: true
                    properties:
                      databases:
                        description: Names of the databases to copy; 1 to 64.
                        items:
                          pattern: ^[-_$A-Za-z0-9]{1,64}$
                          type: string
                        maxItems: 64
                        minItems: 1
                        type: array
                      host:
                        description: Host name or IP address of the server.
                        pattern: ^[-._:A-Za-z0-9]{1,253}$
                        type: string
                      port:
                        default: 3306
                        description: TCP port of the server. Defaults to 3306.
                        format: int32
                        maximum: 65535.0
                        minimum: 1.0
                        type: integer
                      secretName:
                        description: |-
                          Name of the Secret with the keys username and password for the server, and optionally ca.crt with the
                          CA certificates that verify the server.
                        pattern: ^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$
                        type: string
                      tls:
                        default: VerifyIdentity
                        description: |-
                          Protection of the connection to the server: VerifyIdentity (the default) encrypts it and verifies the
                          server's certificate and host name, Required only encrypts it, and Disabled does neither.
                        enum:
                        - VerifyIdentity
                        - Required
                        - Disabled
                        type: string
                    required:
                    - databases
                    - host
                    - secretName
                    type: object
                  initSQL:
                    description: |-
                      SQL scripts that run once each, in order, as the administrator; at most 64. They run after the data of
                      the source has arrived. Scripts can be added later. The InitSQLApplied condition reports the progress.
                    items:
                      description: An SQL script that runs once. Set exactly one of configMapKeyRef and secretKeyRef.
                      properties:
                        configMapKeyRef:
                          description: The ConfigMap key that holds the script.
                          nullable: true
                          properties:
                            key:
                              description: Key in its data.
                              pattern: ^[-._A-Za-z0-9]{1,253}$
                              type: string
                            name:
                              description: Name of the ConfigMap or Secret.
                              pattern: ^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$
                              type: string
                          required:
                          - key
                          - name
                          type: object
                        name:
                          description: Name under which the script's progress is recorded. A script with a new name runs again.
                          pattern: ^[-._A-Za-z0-9]{1,63}$
                          type: string
                        secretKeyRef:
                          description: The Secret key that holds the script. The status never quotes such a script.
                          nullable: true
                          properties:
                            key:
                              description: Key in its data.
                              pattern: ^[-._A-Za-z0-9]{1,253}$
                              type: string
                            name:
                              description: Name of the ConfigMap or Secret.
                              pattern: ^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$
                              type: string
                          required:
                          - key
                          - name
                          type: object
                      required:
                      - name
                      type: object
                      x-kubernetes-validations:
                      - message: an initSQL entry must set exactly one of configMapKeyRef and secretKeyRef
                        rule: has(self.configMapKeyRef) != has(self.secretKeyRef)
                    maxItems: 64
                    nullable: true
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  pointInTime:
                    description: |-
                      Clones another cluster in the same namespace at a point in time. The source cluster must have a
                      backtrackWindow or a backup. The clone may have a different mode and different numbers of instances
                      and storage nodes.
                    nullable: true
                    properties:
                      cluster:
                        default: ''
                        description: Name of the AuroraCluster to clone. That cluster must be in the same namespace.
                        maxLength: 40
                        type: string
                      time:
                        description: |-
                          Point in time to clone, in UTC, such as 2026-12-24T08:30:00Z. Defaults to the creation time of this
                          resource; the operator then fills in the exact time.
                        maxLength: 30
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: the bootstrap time must be a UTC timestamp, such as 2026-12-24T08:30:00Z
                          rule: self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]{1,9})?Z$')
                    type: object
                    x-kubernetes-validations:
                    - message: the bootstrap source cluster must be the name of an AuroraCluster in the same namespace
                      rule: self.cluster.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
                    - message: 'bootstrap cannot change after creation: create a new cluster to restore from another source or time'
                      rule: self.cluster == oldSelf.cluster
                  snapshot:
                    description: |-
                      Restores a snapshot of another cluster in the same namespace. The source cluster's mode and its
                      numbers of instances and storage nodes may differ.
                    nullable: true
                    properties:
                      cluster:
                        description: Name of the AuroraCluster that has the snapshot. That cluster must be in the same namespace.
                        maxLength: 40
                        type: string
                      name:
                        description: Name of the snapshot to restore, as listed in the source cluster's status.snapshots.
                        maxLength: 63
                        type: string
                        x-kubernetes-validations:
                        - message: a snapshot name must consist of 1 to 63 letters, digits, '-', '.' or '_', and start with a letter or digit
                          rule: self.matches('^[A-Za-z0-9][-A-Za-z0-9._]{0,62}$')
                      time:
                        description: |-
                          Time at which the snapshot was taken, in UTC. Leave this field unset: the operator fills it in, so
                          that a later snapshot with the same name is not mistaken for this one.
                        maxLength: 30
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: the bootstrap time must be a UTC timestamp, such as 2026-12-24T08:30:00Z
                          rule: self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]{1,9})?Z$')
                    required:
                    - cluster
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: the bootstrap source cluster must be the name of an AuroraCluster in the same namespace
                      rule: self.cluster.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
                    - message: 'bootstrap cannot change after creation: create a new cluster to restore from another source or time'
                      rule: self.cluster == oldSelf.cluster && self.name == oldSelf.name
                  store:
                    description: |-
                      Restores a backup from object storage, for example of a cluster that lost its disks or that ran
                      elsewhere.
                    nullable: true
                    properties:
                      cluster:
                        description: Name of the cluster that wrote the backup. Defaults to the name of this cluster.
                        maxLength: 40
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: bootstrap.store.cluster must be the name of the cluster that wrote the backup
                          rule: self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
                      s3:
                        description: The S3 bucket that holds the backup. Defaults to spec.backup.store.s3.
                        nullable: true
                        properties:
                          bucket:
                            description: Name of the S3 bucket, 3 to 63 characters.
                            maxLength: 63
                            type: string
                            x-kubernetes-validations:
                            - message: s3.bucket must be 3 to 63 lowercase letters, digits, '-' or '.', and start and end with a letter or digit
                              rule: self.matches('^[a-z0-9][-.a-z0-9]{1,61}[a-z0-9]$')
                          endpoint:
                            description: URL of an S3-compatible service, such as https://minio.example:9000. Defaults to Amazon S3.
                            maxLength: 512
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: s3.endpoint must start with https:// or http://
                              rule: self.matches('^https?://.')
                          prefix:
                            description: |-
                              Prefix for all object keys in the bucket. The cluster's name is appended to the prefix. Defaults to no
                              prefix.
                            maxLength: 512
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: s3.prefix must contain only letters, digits, '-', '_', '.' and '/'
                              rule: self.matches('^[-A-Za-z0-9_./]*$')
                          region:
                            description: Region of the bucket. Defaults to us-east-1.
                            maxLength: 64
                            nullable: true
                            type: string
                          secretName:
                            description: |-
                              Name of a Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and optionally ca.crt if
                              the service uses a private CA. If unset, the credentials come from the standard AWS chain, such as the
                              IAM role of serviceAccountName. The playground ignores this field and uses the standard chain.
                            maxLength: 253
                            nullable: true
                            type: string
                          serviceAccountName:
                            description: |-
                              Name of the ServiceAccount for the archive pod, the only pod that accesses the bucket. Use it for an
                              IAM role with IRSA or EKS Pod Identity. Defaults to storageTemplate.serviceAccountName. The playground
                              ignores this field.
                            maxLength: 253
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: s3.serviceAccountName must be 1 to 253 lowercase letters, digits, '-' or '.', and start and end with a letter or digit
                              rule: self.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')
                        required:
                        - bucket
                        type: object
                      snapshot:
                        description: Name of a snapshot in the backup to restore. Cannot be combined with time.
                        maxLength: 63
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: a snapshot name must consist of 1 to 63 letters, digits, '-', '.' or '_', and start with a letter or digit
                          rule: self.matches('^[A-Za-z0-9][-A-Za-z0-9._]{0,62}$')
                      time:
                        description: |-
                          Point in time to restore, in UTC, such as 2026-12-24T08:30:00Z. Defaults to the latest restorable
                          time. Cannot be combined with snapshot.
                        maxLength: 30
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: the bootstrap time must be a UTC timestamp, such as 2026-12-24T08:30:00Z
                          rule: self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]{1,9})?Z$')
                      volume:
                        description: |-
                          ID of the cluster volume to restore, as 16 hexadecimal digits. Needed only if several clusters with
                          the same name have written backups to this location.
                        maxLength: 16
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: bootstrap.store.volume must be 16 hexadecimal digits
                          rule: self.matches('^[0-9a-f]{16}$')
                    type: object
                    x-kubernetes-validations:
                    - message: 'bootstrap cannot change after creation: create a new cluster to restore from another source or time'
                      rule: self == oldSelf
                    - message: bootstrap.store may set time or snapshot, but not both
                      rule: '!has(self.time) || !has(self.snapshot)'
                  volumeSnapshot:
                    description: |-
                      Name of a VolumeSnapshot in the same namespace to restore. The VolumeSnapshot must have been created
                      through spec.backup.volumeSnapshots. The source cluster's mode and its numbers of instances and
                      storage nodes may differ.
                    maxLength: 253
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: bootstrap.volumeSnapshot must be 1 to 253 lowercase letters, digits, '-' or '.', and start and end with a letter or digit
                      rule: self.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')
                    - message: 'bootstrap cannot change after creation: create a new cluster to restore from another source or time'
                      rule: self == oldSelf
                type: object
                x-kubernetes-validations:
                - message: bootstrap must set exactly one of pointInTime, snapshot, store, volumeSnapshot and import, or only initSQL
                  rule: '[has(self.pointInTime), has(self.snapshot), has(self.store), has(self.volumeSnapshot), has(self.__import__)].exists_one(given, given) || (has(self.initSQL) && !(has(self.pointInTime) || has(self.snapshot) || has(self.store) || has(self.volumeSnapshot) || has(self.__import__)))'
                - message: 'bootstrap cannot change after creation: create a new cluster to restore from another source or time'
                  rule: has(self.store) == has(oldSelf.store) && has(self.snapshot) == has(oldSelf.snapshot) && has(self.volumeSnapshot) == has(oldSelf.volumeSnapshot) && has(self.__import__) == has(oldSelf.__import__)
              credentials:
                default:
                  secretName: null
                description: Reference to the Secret that holds the database administrator's user name and password.
                properties:
                  secretName:
                    description: |-
                      Name of the Secret with the administrator's credentials, in the keys username and password. If the
                      Secret does not exist, the operator creates it with a random password. Defaults to the cluster's name
                      followed by "-admin".
                    maxLength: 253
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: credentials.secretName must consist of 1 to 253 lowercase letters, digits, '-' or '.', and start and end with a letter or digit
                      rule: self.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')
                type: object
              database:
                default: app
                description: |-
                  Name of the database that is created when the cluster first starts. Defaults to app. Cannot be changed
                  after creation.
                maxLength: 256
                type: string
                x-kubernetes-validations:
                - message: database must consist of 1 to 64 letters, digits or '_', and must not be mysql, information_schema, performance_schema or sys
                  rule: self.matches('^[A-Za-z0-9_]{1,64}$') && !(self.lowerAscii() in ['mysql', 'information_schema', 'performance_schema', 'sys'])
                - message: 'database cannot change after creation: use CREATE DATABASE to add more databases'
                  rule: self == oldSelf
              databases:
                description: Further databases that the operator creates; at most 64. Removing an entry does not drop the database.
                items:
                  description: A database that the operator creates.
                  properties:
                    characterSet:
                      description: Default character set for new tables, such as utf8mb4. If unset, the operator does not manage it.
                      nullable: true
                      pattern: ^[_a-z0-9]{1,64}$
                      type: string
                    collation:
                      description: Default collation for new tables, such as utf8mb4_bin. If unset, the operator does not manage it.
                      nullable: true
                      pattern: ^[_a-z0-9]{1,64}$
                      type: string
                    name:
                      description: Name of the database.
                      pattern: ^[-_$A-Za-z0-9]{1,64}$
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              deleteVolumes:
                description: |-
                  If true, deleting this resource also deletes the cluster's PersistentVolumeClaims, with all data and the
                  snapshots on the archive's volume. Defaults to false.
                type: boolean
              deletionProtection:
                default: false
                description: |-
                  If true, the API server rejects deletion of this resource. Requires Kubernetes 1.30 or later; the
                  DeletionProtected condition reports whether the protection is active. Defaults to false.
                type: boolean
              endpoints:
                additionalProperties:
                  description: A custom endpoint, which routes connections to the ready instances in a subset of the cluster.
                  properties:
                    except:
                      description: |-
                        Names of the instances that the endpoint does not route to; it routes to all others. Cannot be
                        combined with instances.
                      items:
                        maxLength: 43
                        type: string
                      maxItems: 16
                      nullable: true
                      type: array
                    instances:
                      description: |-
                        Names of the instances that the endpoint routes to, such as shop-2. Defaults to all instances. Cannot
                        be combined with except.
                      items:
                        maxLength: 43
                        type: string
                      maxItems: 16
                      nullable: true
                      type: array
                    onlyReaders:
                      description: If true, the endpoint never routes to the writer. SingleMaster mode only. Defaults to false.
                      type: boolean
                  type: object
                  x-kubernetes-validations:
                  - message: an endpoint may set instances or except, but not both
                    rule: '!has(self.instances) || !has(self.except)'
                description: |-
                  Custom endpoints by name, each of which routes to a subset of the instances; at most 20. For example,
                  the endpoint reports of the cluster shop is the Service shop-custom-reports.
                maxProperties: 20
                type: object
                x-kubernetes-validations:
                - message: endpoint names must consist of lowercase letters, digits or '-', start with a letter, and end with a letter or digit
                  rule: self.all(name, name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$'))
              engineVersion:
                description: |-
                  Major version of Aurora MySQL to behave like: "8.0" (version 3, the default) or "8.4". A change causes a
                  rolling restart and keeps the data. Version 8.4 requires TLS from clients by default.
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: engineVersion must be 8.0 or 8.4
                  rule: self in ['8.0', '8.4']
              hibernated:
                default: false
                description: |-
                  If true, all pods are stopped and their PersistentVolumeClaims are kept. Set this field to false to
                  resume the cluster. Defaults to false.
                type: boolean
              image:
                description: |-
                  Container image for the cluster's pods. If unset, the operator fills it in: with its own image for a
                  new cluster, or with the running image for an existing one. Changing the image starts a rolling
                  upgrade in which the writer is replaced last.
                maxLength: 512
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: image must be a container image reference without spaces, such as registry.example.com/borealis:dev
                  rule: self.matches('^[A-Za-z0-9][-A-Za-z0-9._:/@]*$')
              instanceTemplate:
                default:
                  annotations: {}
                  labels: {}
                  nodeSelector: {}
                  resources:
                    limits: {}
                    requests: {}
                  tolerations: []
                description: |-
                  Settings for the instance pods, such as resources, scheduling constraints, security contexts and
                  sidecars. A change causes a rolling restart.
                properties:
                  affinity:
                    description: Node affinity, pod affinity and pod anti-affinity rules of the pods, as in a Pod spec.
                    nullable: true
                    properties:
                      nodeAffinity:
                        description: Rules that constrain which Kubernetes nodes the pods are scheduled on, based on node labels.
                        nullable: true
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: |-
                              Weighted node preferences. The scheduler prefers the node with the highest sum of matching
                              weights.
                            items:
                              description: A weighted preference for Kubernetes nodes that match a term.
                              properties:
                                preference:
                                  description: The node selector term that preferred nodes match.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: Requirements on the node's labels.
                                      items:
                                        description: A selector requirement that relates a key to a set of values.
                                        properties:
                                          key:
                                            description: The label key or field name that the requirement applies to.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: |-
                                              How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                              Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                    matchFields:
                                      description: Requirements on the node's fields, such as metadata.name.
                                      items:
                                        description: A selector requirement that relates a key to a set of values.
                                        properties:
                                          key:
                                            description: The label key or field name that the requirement applies to.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: |-
                                              How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                              Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                  type: object
                                weight:
                                  description: Weight of this preference, from 1 to 100.
                                  format: int32
                                  nullable: true
                                  type: integer
                              type: object
                            nullable: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: Requirements that a Kubernetes node must meet for the pods to be scheduled on it.
                            nullable: true
                            properties:
                              nodeSelectorTerms:
                                description: Node selector terms. A node must match at least one of them.
                                items:
                                  description: A node selector term. A Kubernetes node must meet all of its requirements.
                                  properties:
                                    matchExpressions:
                                      description: Requirements on the node's labels.
                                      items:
                                        description: A selector requirement that relates a key to a set of values.
                                        properties:
                                          key:
                                            description: The label key or field name that the requirement applies to.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: |-
                                              How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                              Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                    matchFields:
                                      description: Requirements on the node's fields, such as metadata.name.
                                      items:
                                        description: A selector requirement that relates a key to a set of values.
                                        properties:
                                          key:
                                            description: The label key or field name that the requirement applies to.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: |-
                                              How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                              Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                  type: object
                                nullable: true
                                type: array
                            type: object
                        type: object
                      podAffinity:
                        description: Rules that place the pods in the same node or zone as certain other pods.
                        nullable: true
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: Weighted terms that the scheduler tries to satisfy. Terms with a higher weight take priority.
                            items:
                              description: A weighted pod affinity term.
                              properties:
                                podAffinityTerm:
                                  description: The pod affinity term that the weight applies to.
                                  nullable: true
                                  properties:
                                    labelSelector:
                                      description: Label selector for the pods that this term refers to.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: Label requirements that a selected object must all meet.
                                          items:
                                            description: A selector requirement that relates a key to a set of values.
                                            properties:
                                              key:
                                                description: The label key or field name that the requirement applies to.
                                                nullable: true
                                                type: string
                                              operator:
                                                description: |-
                                                  How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                                  Gt and Lt.
                                                nullable: true
                                                type: string
                                              values:
                                                description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                            type: object
                                          nullable: true
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: Labels and values that a selected object must have.
                                          nullable: true
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: |-
                                        Pod label keys. Only pods that have the same values for these labels as the pod being scheduled
                                        are considered.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    mismatchLabelKeys:
                                      description: |-
                                        Pod label keys. Only pods that have different values for these labels than the pod being scheduled
                                        are considered.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    namespaceSelector:
                                      description: Label selector for the namespaces in which to look for matching pods.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: Label requirements that a selected object must all meet.
                                          items:
                                            description: A selector requirement that relates a key to a set of values.
                                            properties:
                                              key:
                                                description: The label key or field name that the requirement applies to.
                                                nullable: true
                                                type: string
                                              operator:
                                                description: |-
                                                  How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                                  Gt and Lt.
                                                nullable: true
                                                type: string
                                              values:
                                                description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                            type: object
                                          nullable: true
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: Labels and values that a selected object must have.
                                          nullable: true
                                          type: object
                                      type: object
                                    namespaces:
                                      description: Namespaces in which to look for matching pods. Defaults to the cluster's namespace.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    topologyKey:
                                      description: |-
                                        Node label that defines the topology domain. Nodes with the same value for it count as one
                                        location.
                                      nullable: true
                                      type: string
                                  type: object
                                weight:
                                  description: Weight of this term, from 1 to 100.
                                  format: int32
                                  nullable: true
                                  type: integer
                              type: object
                            nullable: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: Terms that must all be satisfied for a pod to be scheduled on a node.
                            items:
                              description: A set of pods to share a topology domain with (affinity) or to avoid (anti-affinity).
                              properties:
                                labelSelector:
                                  description: Label selector for the pods that this term refers to.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: Label requirements that a selected object must all meet.
                                      items:
                                        description: A selector requirement that relates a key to a set of values.
                                        properties:
                                          key:
                                            description: The label key or field name that the requirement applies to.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: |-
                                              How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                              Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: Labels and values that a selected object must have.
                                      nullable: true
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: |-
                                    Pod label keys. Only pods that have the same values for these labels as the pod being scheduled
                                    are considered.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                mismatchLabelKeys:
                                  description: |-
                                    Pod label keys. Only pods that have different values for these labels than the pod being scheduled
                                    are considered.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                namespaceSelector:
                                  description: Label selector for the namespaces in which to look for matching pods.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: Label requirements that a selected object must all meet.
                                      items:
                                        description: A selector requirement that relates a key to a set of values.
                                        properties:
                                          key:
                                            description: The label key or field name that the requirement applies to.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: |-
                                              How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                              Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: Labels and values that a selected object must have.
                                      nullable: true
                                      type: object
                                  type: object
                                namespaces:
                                  description: Namespaces in which to look for matching pods. Defaults to the cluster's namespace.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                topologyKey:
                                  description: |-
                                    Node label that defines the topology domain. Nodes with the same value for it count as one
                                    location.
                                  nullable: true
                                  type: string
                              type: object
                            nullable: true
                            type: array
                        type: object
                      podAntiAffinity:
                        description: Rules that keep the pods out of the node or zone of certain other pods.
                        nullable: true
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: Weighted terms that the scheduler tries to satisfy. Terms with a higher weight take priority.
                            items:
                              description: A weighted pod affinity term.
                              properties:
                                podAffinityTerm:
                                  description: The pod affinity term that the weight applies to.
                                  nullable: true
                                  properties:
                                    labelSelector:
                                      description: Label selector for the pods that this term refers to.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: Label requirements that a selected object must all meet.
                                          items:
                                            description: A selector requirement that relates a key to a set of values.
                                            properties:
                                              key:
                                                description: The label key or field name that the requirement applies to.
                                                nullable: true
                                                type: string
                                              operator:
                                                description: |-
                                                  How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                                  Gt and Lt.
                                                nullable: true
                                                type: string
                                              values:
                                                description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                            type: object
                                          nullable: true
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: Labels and values that a selected object must have.
                                          nullable: true
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: |-
                                        Pod label keys. Only pods that have the same values for these labels as the pod being scheduled
                                        are considered.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    mismatchLabelKeys:
                                      description: |-
                                        Pod label keys. Only pods that have different values for these labels than the pod being scheduled
                                        are considered.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    namespaceSelector:
                                      description: Label selector for the namespaces in which to look for matching pods.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: Label requirements that a selected object must all meet.
                                          items:
                                            description: A selector requirement that relates a key to a set of values.
                                            properties:
                                              key:
                                                description: The label key or field name that the requirement applies to.
                                                nullable: true
                                                type: string
                                              operator:
                                                description: |-
                                                  How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                                  Gt and Lt.
                                                nullable: true
                                                type: string
                                              values:
                                                description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                            type: object
                                          nullable: true
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: Labels and values that a selected object must have.
                                          nullable: true
                                          type: object
                                      type: object
                                    namespaces:
                                      description: Namespaces in which to look for matching pods. Defaults to the cluster's namespace.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    topologyKey:
                                      description: |-
                                        Node label that defines the topology domain. Nodes with the same value for it count as one
                                        location.
                                      nullable: true
                                      type: string
                                  type: object
                                weight:
                                  description: Weight of this term, from 1 to 100.
                                  format: int32
                                  nullable: true
                                  type: integer
                              type: object
                            nullable: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: Terms that must all be satisfied for a pod to be scheduled on a node.
                            items:
                              description: A set of pods to share a topology domain with (affinity) or to avoid (anti-affinity).
                              properties:
                                labelSelector:
                                  description: Label selector for the pods that this term refers to.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: Label requirements that a selected object must all meet.
                                      items:
                                        description: A selector requirement that relates a key to a set of values.
                                        properties:
                                          key:
                                            description: The label key or field name that the requirement applies to.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: |-
                                              How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                              Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: Labels and values that a selected object must have.
                                      nullable: true
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: |-
                                    Pod label keys. Only pods that have the same values for these labels as the pod being scheduled
                                    are considered.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                mismatchLabelKeys:
                                  description: |-
                                    Pod label keys. Only pods that have different values for these labels than the pod being scheduled
                                    are considered.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                namespaceSelector:
                                  description: Label selector for the namespaces in which to look for matching pods.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: Label requirements that a selected object must all meet.
                                      items:
                                        description: A selector requirement that relates a key to a set of values.
                                        properties:
                                          key:
                                            description: The label key or field name that the requirement applies to.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: |-
                                              How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                              Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: Labels and values that a selected object must have.
                                      nullable: true
                                      type: object
                                  type: object
                                namespaces:
                                  description: Namespaces in which to look for matching pods. Defaults to the cluster's namespace.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                topologyKey:
                                  description: |-
                                    Node label that defines the topology domain. Nodes with the same value for it count as one
                                    location.
                                  nullable: true
                                  type: string
                              type: object
                            nullable: true
                            type: array
                        type: object
                    type: object
                  annotations:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Additional annotations for the pods.
                    type: object
                  env:
                    description: Additional environment variables for the database container and the init containers.
                    items:
                      description: An environment variable.
                      properties:
                        name:
                          description: Name of the variable. Required.
                          maxLength: 253
                          type: string
                          x-kubernetes-validations:
                          - message: 'this variable name is reserved: the operator sets HOSTNAME and the variables that start with BOREALIS_, except BOREALIS_LOG, BOREALIS_LOG_FORMAT and BOREALIS_SCRUB_*'
                            rule: '!self.matches(''^(HOSTNAME$|BOREALIS_)'') || self.matches(''^BOREALIS_(LOG$|LOG_FORMAT$|SCRUB_)'')'
                        value:
                          description: Value of the variable.
                          nullable: true
                          type: string
                        valueFrom:
                          description: Source of the value, instead of a literal value.
                          nullable: true
                          properties:
                            configMapKeyRef:
                              description: A key of a ConfigMap in the cluster's namespace.
                              nullable: true
                              properties:
                                key:
                                  description: The key to read.
                                  nullable: true
                                  type: string
                                name:
                                  description: Name of the object.
                                  nullable: true
                                  type: string
                                optional:
                                  description: Whether the container starts even if the object or the key is missing.
                                  nullable: true
                                  type: boolean
                              type: object
                            fieldRef:
                              description: A field of the pod, such as metadata.name.
                              nullable: true
                              properties:
                                apiVersion:
                                  description: API version of the field path. Defaults to v1.
                                  nullable: true
                                  type: string
                                fieldPath:
                                  description: Path of the field.
                                  nullable: true
                                  type: string
                              type: object
                            resourceFieldRef:
                              description: A resource request or limit of a container.
                              nullable: true
                              properties:
                                containerName:
                                  description: Name of the container. Defaults to the container that has the variable.
                                  nullable: true
                                  type: string
                                divisor:
                                  description: Unit of the value, such as 1Mi. Defaults to 1.
                                  nullable: true
                                  x-kubernetes-int-or-string: true
                                resource:
                                  description: The resource, such as limits.memory.
                                  nullable: true
                                  type: string
                              type: object
                            secretKeyRef:
                              description: A key of a Secret in the cluster's namespace.
                              nullable: true
                              properties:
                                key:
                                  description: The key to read.
                                  nullable: true
                                  type: string
                                name:
                                  description: Name of the object.
                                  nullable: true
                                  type: string
                                optional:
                                  description: Whether the container starts even if the object or the key is missing.
                                  nullable: true
                                  type: boolean
                              type: object
                          type: object
                      required:
                      - name
                      type: object
                    maxItems: 128
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  imagePullSecrets:
                    description: Secrets in the cluster's namespace that are used to pull the container image.
                    items:
                      description: A reference to an object in the same namespace.
                      properties:
                        name:
                          description: Name of the referenced object.
                          nullable: true
                          type: string
                      type: object
                    type: array
                  labels:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Additional labels for the pods. These labels cannot override the labels that the operator sets.
                    type: object
                  nodeSelector:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Labels that a Kubernetes node must have for the pods to be scheduled on it.
                    type: object
                  podSecurityContext:
                    description: |-
                      Security context of the pods. If unset, runAsUser, runAsGroup and fsGroup are 65532. If set, those
                      three have no default, so an empty object lets OpenShift assign them.
                    nullable: true
                    properties:
                      appArmorProfile:
                        description: AppArmor profile of the containers.
                        nullable: true
                        properties:
                          localhostProfile:
                            description: Name of the profile on the Kubernetes node, if the type is Localhost.
                            nullable: true
                            type: string
                          type:
                            description: 'Kind of profile: RuntimeDefault, Localhost or Unconfined.'
                            nullable: true
                            type: string
                        type: object
                      fsGroup:
                        description: Group ID that owns the pod's volumes.
                        format: int64
                        nullable: true
                        type: integer
                      fsGroupChangePolicy:
                        description: |-
                          When the ownership of a volume's files is changed: Always or OnRootMismatch. Defaults to
                          OnRootMismatch.
                        nullable: true
                        type: string
                      runAsGroup:
                        description: Primary group ID of the containers' processes.
                        format: int64
                        nullable: true
                        type: integer
                      runAsNonRoot:
                        description: Whether the kubelet refuses to start a container as root. Defaults to true.
                        nullable: true
                        type: boolean
                      runAsUser:
                        description: User ID of the containers' processes.
                        format: int64
                        nullable: true
                        type: integer
                      seLinuxChangePolicy:
                        description: 'How volumes get their SELinux label: MountOption or Recursive.'
                        nullable: true
                        type: string
                      seLinuxOptions:
                        description: SELinux context of the containers.
                        nullable: true
                        properties:
                          level:
                            description: SELinux level.
                            nullable: true
                            type: string
                          role:
                            description: SELinux role.
                            nullable: true
                            type: string
                          type:
                            description: SELinux type.
                            nullable: true
                            type: string
                          user:
                            description: SELinux user.
                            nullable: true
                            type: string
                        type: object
                      seccompProfile:
                        description: Seccomp profile of the containers. Defaults to the type RuntimeDefault.
                        nullable: true
                        properties:
                          localhostProfile:
                            description: Name of the profile on the Kubernetes node, if the type is Localhost.
                            nullable: true
                            type: string
                          type:
                            description: 'Kind of profile: RuntimeDefault, Localhost or Unconfined.'
                            nullable: true
                            type: string
                        type: object
                      supplementalGroups:
                        description: Additional group IDs of the containers' processes.
                        items:
                          format: int64
                          type: integer
                        nullable: true
                        type: array
                      supplementalGroupsPolicy:
                        description: Whether the image's groups are added (Merge) or not (Strict).
                        nullable: true
                        type: string
                      sysctls:
                        description: Namespaced kernel parameters of the pod.
                        items:
                          description: A kernel parameter.
                          properties:
                            name:
                              description: Name of the parameter.
                              nullable: true
                              type: string
                            value:
                              description: Value of the parameter.
                              nullable: true
                              type: string
                          type: object
                        nullable: true
                        type: array
                    type: object
                  priorityClassName:
                    description: Name of the PriorityClass for the pods.
                    nullable: true
                    type: string
                  resources:
                    default:
                      limits: {}
                      requests: {}
                    description: |-
                      CPU and memory requests and limits of the container. The default requests are 20m CPU, and 128Mi
                      memory for an instance or 64Mi for a storage node. An instance uses half of its memory limit for its
                      cache.
                    properties:
                      limits:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        default: {}
                        description: |-
                          Maximum compute resources that the container may use, by resource name, such as cpu or memory. By
                          default there are no limits.
                        type: object
                      requests:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        default: {}
                        description: Minimum compute resources reserved for the container, by resource name, such as cpu or memory.
                        type: object
                    type: object
                  securityContext:
                    description: |-
                      Security context of the database container and the init containers. Fields that are not set keep their
                      defaults.
                    nullable: true
                    properties:
                      allowPrivilegeEscalation:
                        description: Whether the process may gain more privileges than its parent. Defaults to false.
                        nullable: true
                        type: boolean
                      appArmorProfile:
                        description: AppArmor profile of the container.
                        nullable: true
                        properties:
                          localhostProfile:
                            description: Name of the profile on the Kubernetes node, if the type is Localhost.
                            nullable: true
                            type: string
                          type:
                            description: 'Kind of profile: RuntimeDefault, Localhost or Unconfined.'
                            nullable: true
                            type: string
                        type: object
                      capabilities:
                        description: Linux capabilities to add and to drop.
                        nullable: true
                        properties:
                          add:
                            description: Capabilities to add.
                            items:
                              type: string
                            nullable: true
                            type: array
                          drop:
                            description: Capabilities to drop. Defaults to ALL.
                            items:
                              type: string
                            nullable: true
                            type: array
                        type: object
                      privileged:
                        description: Whether the container runs in privileged mode.
                        nullable: true
                        type: boolean
                      readOnlyRootFilesystem:
                        description: Whether the root filesystem is read-only. Defaults to true.
                        nullable: true
                        type: boolean
                      runAsGroup:
                        description: Primary group ID of the process. Overrides the pod's setting.
                        format: int64
                        nullable: true
                        type: integer
                      runAsNonRoot:
                        description: Whether the kubelet refuses to start the container as root. Overrides the pod's setting.
                        nullable: true
                        type: boolean
                      runAsUser:
                        description: User ID of the process. Overrides the pod's setting.
                        format: int64
                        nullable: true
                        type: integer
                      seLinuxOptions:
                        description: SELinux context of the container.
                        nullable: true
                        properties:
                          level:
                            description: SELinux level.
                            nullable: true
                            type: string
                          role:
                            description: SELinux role.
                            nullable: true
                            type: string
                          type:
                            description: SELinux type.
                            nullable: true
                            type: string
                          user:
                            description: SELinux user.
                            nullable: true
                            type: string
                        type: object
                      seccompProfile:
                        description: Seccomp profile of the container.
                        nullable: true
                        properties:
                          localhostProfile:
                            description: Name of the profile on the Kubernetes node, if the type is Localhost.
                            nullable: true
                            type: string
                          type:
                            description: 'Kind of profile: RuntimeDefault, Localhost or Unconfined.'
                            nullable: true
                            type: string
                        type: object
                    type: object
                  serviceAccountName:
                    description: Name of the ServiceAccount for the pods. The ServiceAccount's token is not mounted in the pods.
                    nullable: true
                    type: string
                  sidecars:
                    description: Additional containers of the pods, as in a Pod spec. A pod is ready only while its sidecars are ready.
                    items:
                      description: A container, as in a Pod spec.
                      properties:
                        image:
                          description: Image of the container.
                          type: string
                        name:
                          description: Name of the container.
                          maxLength: 253
                          type: string
                          x-kubernetes-validations:
                          - message: 'this container name is reserved: the operator uses archive, begin, instance, recover and storage'
                            rule: '!self.matches(''^(archive|begin|instance|recover|storage)$'')'
                      required:
                      - image
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 16
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  tolerations:
                    default: []
                    description: Tolerations of the pods, as in a Pod spec.
                    items:
                      description: A toleration allows the pods to be scheduled on Kubernetes nodes with a matching taint.
                      properties:
                        effect:
                          description: |-
                            Taint effect to match: NoSchedule, PreferNoSchedule or NoExecute. If unset, the toleration matches all
                            effects.
                          nullable: true
                          type: string
                        key:
                          description: Taint key that the toleration applies to. If unset, the toleration matches all keys.
                          nullable: true
                          type: string
                        operator:
                          description: 'How the taint''s value is matched: Exists or Equal. Defaults to Equal.'
                          nullable: true
                          type: string
                        tolerationSeconds:
                          description: |-
                            Number of seconds for which a pod stays on a node after a matching NoExecute taint is added. If unset,
                            the pod is never evicted for that taint.
                          format: int64
                          nullable: true
                          type: integer
                        value:
                          description: Taint value that the toleration matches when operator is Equal.
                          nullable: true
                          type: string
                      type: object
                    type: array
                  topologySpreadConstraints:
                    description: |-
                      Topology spread constraints of the pods, as in a Pod spec. By default the pods are spread across zones
                      and Kubernetes nodes on a best-effort basis. An entry replaces the default constraint with the same
                      topologyKey.
                    items:
                      description: Specifies how to spread the pods across topology domains, such as zones.
                      properties:
                        labelSelector:
                          description: |-
                            Label selector for the pods that are counted in each domain. Defaults to this cluster's pods of
                            the same component (instances or storage nodes).
                          nullable: true
                          properties:
                            matchExpressions:
                              description: Label requirements that a selected object must all meet.
                              items:
                                description: A selector requirement that relates a key to a set of values.
                                properties:
                                  key:
                                    description: The label key or field name that the requirement applies to.
                                    nullable: true
                                    type: string
                                  operator:
                                    description: |-
                                      How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                      Gt and Lt.
                                    nullable: true
                                    type: string
                                  values:
                                    description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                    items:
                                      type: string
                                    nullable: true
                                    type: array
                                type: object
                              nullable: true
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              description: Labels and values that a selected object must have.
                              nullable: true
                              type: object
                          type: object
                        matchLabelKeys:
                          description: |-
                            Pod label keys. Only pods that have the same values for these labels as the pod being scheduled
                            are counted.
                          items:
                            type: string
                          nullable: true
                          type: array
                        maxSkew:
                          description: Maximum allowed difference in the number of matching pods between topology domains.
                          format: int32
                          nullable: true
                          type: integer
                        minDomains:
                          description: |-
                            Minimum number of eligible domains. If there are fewer, the skew is calculated against a minimum
                            of zero pods.
                          format: int32
                          nullable: true
                          type: integer
                        nodeAffinityPolicy:
                          description: |-
                            Whether the skew calculation includes only nodes that match the pod's node affinity and selector
                            (Honor) or all nodes (Ignore). Defaults to Honor.
                          nullable: true
                          type: string
                        nodeTaintsPolicy:
                          description: |-
                            Whether the skew calculation excludes nodes with taints that the pod does not tolerate (Honor) or
                            includes all nodes (Ignore). Defaults to Ignore.
                          nullable: true
                          type: string
                        topologyKey:
                          description: |-
                            Node label that defines the topology domains. Nodes with the same value for it belong to one
                            domain.
                          nullable: true
                          type: string
                        whenUnsatisfiable:
                          description: 'What to do with a pod that would violate the constraint: DoNotSchedule or ScheduleAnyway.'
                          nullable: true
                          type: string
                      type: object
                    type: array
                  volumeMounts:
                    description: Mounts of the additional volumes in the database container and the init containers.
                    items:
                      description: A mount of a volume in a container.
                      properties:
                        mountPath:
                          description: Absolute path in the container. Required.
                          maxLength: 253
                          type: string
                          x-kubernetes-validations:
                          - message: mountPath must be an absolute path without '.' or '..' segments, and must not be inside or above /data, /tmp, /etc/borealis or /usr/bin, which the operator uses
                            rule: '!self.matches(''^([^/]|/*$|/+(etc|usr)/*$|/+(data|tmp|etc/+borealis|usr/+bin)(/|$))|/[.][.]?(/|$)'')'
                        mountPropagation:
                          description: 'How mounts propagate between the host and the container: None, HostToContainer or Bidirectional.'
                          nullable: true
                          type: string
                        name:
                          description: Name of the volume. Required.
                          nullable: true
                          type: string
                        readOnly:
                          description: Whether the mount is read-only.
                          nullable: true
                          type: boolean
                        subPath:
                          description: Path inside the volume to mount, instead of its root.
                          nullable: true
                          type: string
                        subPathExpr:
                          description: Like subPath, but references to environment variables are expanded.
                          nullable: true
                          type: string
                      required:
                      - mountPath
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-list-map-keys:
                    - mountPath
                    x-kubernetes-list-type: map
                  volumes:
                    description: Additional volumes of the pods, as in a Pod spec.
                    items:
                      description: A volume, as in a Pod spec.
                      properties:
                        name:
                          description: Name of the volume.
                          maxLength: 253
                          type: string
                          x-kubernetes-validations:
                          - message: 'this volume name is reserved: the operator uses administrator, credentials, data, iam, origin, origin-store, peers, store and tmp'
                            rule: '!self.matches(''^(administrator|credentials|data|iam|origin|origin-store|peers|store|tmp)$'')'
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 64
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                type: object
              instances:
                default: 3
                description: |-
                  Number of database instances, from 1 to 16. In SingleMaster mode one of them is the writer; in
                  MultiMaster mode all are writers. Defaults to 3.
                format: int32
                type: integer
                x-kubernetes-validations:
                - message: instances must be between 1 and 16
                  rule: self >= 1 && self <= 16
              maintenance:
                default:
                  autoUpgrade: false
                description: Maintenance window and automatic upgrades. By default the cluster is never upgraded automatically.
                properties:
                  autoUpgrade:
                    default: false
                    description: |-
                      If true, the operator upgrades the cluster to the operator's own image during the maintenance window.
                      Defaults to false.
                    type: boolean
                  window:
                    description: |-
                      Weekly time range in which an automatic upgrade may start, in UTC, such as sun:03:00-sun:04:00.
                      Required if autoUpgrade is true.
                    maxLength: 19
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: maintenance.window must be a weekly time range in UTC, such as sun:03:00-sun:04:00
                      rule: self.matches('^(mon|tue|wed|thu|fri|sat|sun):([01][0-9]|2[0-3]):[0-5][0-9]-(mon|tue|wed|thu|fri|sat|sun):([01][0-9]|2[0-3]):[0-5][0-9]$')
                type: object
                x-kubernetes-validations:
                - message: maintenance.autoUpgrade requires maintenance.window
                  rule: '!self.autoUpgrade || has(self.window)'
              mode:
                default: SingleMaster
                description: |-
                  Write topology of the cluster. With SingleMaster (the default), one instance is the writer, and the
                  others are read replicas that are promoted if it fails. With MultiMaster, every instance accepts reads
                  and writes, and applications connect to instance endpoints. Cannot be changed after creation.
                enum:
                - SingleMaster
                - MultiMaster
                type: string
                x-kubernetes-validations:
                - message: 'mode cannot change after creation: create a new cluster in the other mode and copy the data into it'
                  rule: self == oldSelf
              parameters:
                additionalProperties:
                  x-kubernetes-int-or-string: true
                default: {}
                description: |-
                  MySQL server variables for all instances, such as max_connections; at most 128. Most changes apply
                  without a restart; variables that MySQL cannot change at run time cause a rolling restart.
                maxProperties: 128
                type: object
                x-kubernetes-validations:
                - message: 'parameters keys must be server variable names: 1 to 64 lowercase letters, digits or ''_'', starting with a letter'
                  rule: self.all(name, name.matches('^[a-z][a-z0-9_]{0,63}$'))
              promotionTiers:
                additionalProperties:
                  format: int32
                  type: integer
                default: {}
                description: |-
                  Failover priority by instance name, such as shop-2, from 0 (promoted first) to 15 (promoted last).
                  Instances that are not listed have tier 1. SingleMaster mode only.
                maxProperties: 16
                type: object
                x-kubernetes-validations:
                - message: promotionTiers values must be between 0 (promoted first) and 15
                  rule: self.all(name, self[name] >= 0 && self[name] <= 15)
              realism:
                description: |-
                  Simulates Amazon Aurora's DNS delay, replica lag, failover time and connection limit, so that you can
                  test applications against them. Disabled by default.
                nullable: true
                properties:
                  auroraDefaults:
                    description: |-
                      Whether the cluster has Aurora's default sql_mode, which is empty, and refuses SET GLOBAL. Defaults to
                      false, also with the Aurora preset.
                    nullable: true
                    type: boolean
                  auroraFailures:
                    description: |-
                      Whether failures look as on Aurora: a replica refuses writes with error 1836, a promoted replica closes its
                      connections, and connections to a frozen writer hang. Defaults to false, also with the Aurora preset. It
                      has no effect in MultiMaster mode.
                    nullable: true
                    type: boolean
                  instanceClass:
                    description: |-
                      Aurora instance class, such as db.r6g.large, whose default max_connections is applied to each
                      instance. The instance class does not affect CPU or memory. Defaults to db.t4g.medium with the Aurora
                      preset.
                    maxLength: 64
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: realism.instanceClass must be an Aurora MySQL instance class, such as db.t4g.medium or db.r6g.large
                      rule: self.matches('^db[.](t[0-9][a-z]*[.](small|medium|large)|r[0-9][a-z]*[.](|2|4|8|12|16|24)xlarge|r[0-9][a-z]*[.]large|x[0-9][a-z]*[.](|2|4|8|12|16)xlarge|x[0-9][a-z]*[.]large)$')
                  maxFailoverSeconds:
                    description: |-
                      Maximum simulated time without a writer during a failover, in seconds, from 0 to 600. Defaults to
                      minFailoverSeconds if that is set; otherwise to 0, or to 16 with the Aurora preset. SingleMaster mode
                      only.
                    format: int32
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: realism.minFailoverSeconds and realism.maxFailoverSeconds must be between 0 and 600
                      rule: self >= 0 && self <= 600
                  minFailoverSeconds:
                    description: |-
                      Minimum time without a writer during a failover, in seconds, from 0 to 600. Defaults to
                      maxFailoverSeconds if that is set; otherwise to 0, or to 6 with the Aurora preset. SingleMaster mode
                      only.
                    format: int32
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: realism.minFailoverSeconds and realism.maxFailoverSeconds must be between 0 and 600
                      rule: self >= 0 && self <= 600
                  preset:
                    description: |-
                      Preset that supplies defaults for the other realism fields. Aurora uses values that are documented or
                      measured for Amazon Aurora MySQL. Fields that you set explicitly override the preset. SingleMaster mode
                      only.
                    enum:
                    - Aurora
                    nullable: true
                    type: string
                  replicaLagMilliseconds:
                    description: |-
                      Artificial replica lag in milliseconds, from 0 to 10000. Defaults to 0, or to 20 with the Aurora
                      preset. SingleMaster mode only.
                    format: int32
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: realism.replicaLagMilliseconds must be between 0 and 10000
                      rule: self >= 0 && self <= 10000
                  resumeSeconds:
                    description: |-
                      Minimum time for which connections wait while the cluster resumes from auto-pause, in seconds, from 0 to 60.
                      Defaults to 0, or to 15 with the Aurora preset.
                    format: int32
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: realism.resumeSeconds must be between 0 and 60
                      rule: self >= 0 && self <= 60
                  staleEndpointSeconds:
                    description: |-
                      Number of seconds after a failover for which the cluster endpoint still points to the old writer,
                      which simulates DNS caching. From 0 to 600. Defaults to 0, or to 20 with the Aurora preset.
                      SingleMaster mode only.
                    format: int32
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: realism.staleEndpointSeconds must be between 0 and 600
                      rule: self >= 0 && self <= 600
                type: object
              replication:
                description: |-
                  A MySQL server or another cluster whose binary log this cluster applies. SingleMaster mode only. The
                  Replicating condition reports the state. Removing this field stops replication and forgets its position.
                nullable: true
                properties:
                  appliedGtids:
                    description: |-
                      GTID set of the transactions that the cluster already has, such as gtid_purged of a dump. Requires
                      autoPosition.
                    maxLength: 16384
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: replication.appliedGtids must be a GTID set, such as 3e11fa47-71ca-11e1-9e33-c80aa9429562:1-57
                      rule: self.matches('^[-_:, \nA-Za-z0-9]*$')
                  autoPosition:
                    description: If true, replication starts with the first transaction whose GTID has not been applied. Defaults to false.
                    type: boolean
                  host:
                    description: Host name or IP address of the source.
                    maxLength: 253
                    type: string
                    x-kubernetes-validations:
                    - message: replication.host must be a host name or an IP address
                      rule: self.matches('^[-._:A-Za-z0-9]+$')
                  logFile:
                    description: File of the source's binary log in which replication starts, such as binlog.000042. Requires logPosition.
                    maxLength: 255
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: replication.logFile must be the name of a binary log file, such as binlog.000042
                      rule: self.matches('^[-._A-Za-z0-9]+$')
                  logPosition:
                    description: Offset in logFile of the first transaction to apply.
                    format: int64
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: replication.logPosition must be at least 4
                      rule: self >= 4
                  port:
                    default: 3306
                    description: TCP port of the source. Defaults to 3306.
                    format: int32
                    type: integer
                    x-kubernetes-validations:
                    - message: replication.port must be between 1 and 65535
                      rule: self >= 1 && self <= 65535
                  secretName:
                    description: |-
                      Name of the Secret with the keys username and password of an account that has the privilege REPLICATION
                      SLAVE, and optionally ca.crt with the CA certificates that verify the source.
                    maxLength: 253
                    type: string
                    x-kubernetes-validations:
                    - message: replication.secretName must be the name of a Secret in the same namespace
                      rule: self.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')
                  tls:
                    default: VerifyIdentity
                    description: |-
                      Protection of the connection: VerifyIdentity (the default) encrypts it and verifies the source's certificate
                      and host name, VerifyCA omits the host name, Required only encrypts it, and Disabled does neither.
                    enum:
                    - Disabled
                    - Required
                    - VerifyCA
                    - VerifyIdentity
                    type: string
                required:
                - host
                - secretName
                type: object
                x-kubernetes-validations:
                - message: replication must set either logFile and logPosition, or autoPosition with optional appliedGtids
                  rule: 'has(self.autoPosition) && self.autoPosition ? !has(self.logFile) && !has(self.logPosition) : has(self.logFile) && has(self.logPosition) && !has(self.appliedGtids)'
              service:
                default:
                  annotations: {}
                  type: ClusterIP
                description: Type, annotations and node ports of the Services that expose the cluster's endpoints.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Annotations to add to the endpoint Services, for example to configure a cloud load balancer.
                    type: object
                  nodePorts:
                    additionalProperties:
                      format: int32
                      type: integer
                    description: |-
                      Fixed node ports by the name of the endpoint's Service, such as shop-cluster, shop-cluster-ro, shop-0 or
                      shop-custom-reports. Requires the type NodePort or LoadBalancer. Kubernetes chooses the ports of the other
                      endpoints.
                    maxProperties: 38
                    type: object
                    x-kubernetes-validations:
                    - message: service.nodePorts values must be port numbers, such as 30306
                      rule: self.all(name, self[name] >= 1 && self[name] <= 65535)
                    - message: service.nodePorts must not give one port to two endpoints
                      rule: self.all(name, self.exists_one(other, self[other] == self[name]))
                  type:
                    default: ClusterIP
                    description: 'Type of the endpoint Services: ClusterIP, NodePort or LoadBalancer. Defaults to ClusterIP.'
                    enum:
                    - ClusterIP
                    - NodePort
                    - LoadBalancer
                    type: string
                type: object
                x-kubernetes-validations:
                - message: service.nodePorts requires service.type NodePort or LoadBalancer
                  rule: self.type != 'ClusterIP' || !has(self.nodePorts) || size(self.nodePorts) == 0
              storage:
                default:
                  nodes: 6
                  size: 10Gi
                  storageClassName: null
                description: Configuration of the storage nodes, each of which holds a full copy of the cluster's data.
                properties:
                  archiveSize:
                    description: |-
                      Size of the archive pod's PersistentVolumeClaim, which holds the change log and the snapshots, such as
                      20Gi. Defaults to twice storage.size. The size can be increased if the StorageClass allows volume
                      expansion, but never decreased.
                    maxLength: 64
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: storage.archiveSize must be an integer followed by Ki, Mi, Gi, Ti, k, M, G or T, such as 20Gi
                      rule: self.matches('^[1-9][0-9]{0,8}([KMGT]i|[kMGT])$')
                  nodes:
                    default: 6
                    description: |-
                      Number of storage nodes: 6 (write quorum of 4; tolerates the loss of a zone) or 3 (write quorum of 2).
                      Defaults to 6. Cannot be changed after creation.
                    format: int32
                    type: integer
                    x-kubernetes-validations:
                    - message: storage.nodes must be 3 or 6
                      rule: self == 3 || self == 6
                    - message: storage.nodes cannot change after creation
                      rule: self == oldSelf
                  size:
                    default: 10Gi
                    description: |-
                      Size of each storage node's PersistentVolumeClaim. Defaults to 10Gi. The size can be increased if the
                      StorageClass allows volume expansion, but never decreased.
                    maxLength: 64
                    type: string
                    x-kubernetes-validations:
                    - message: storage.size must be an integer followed by Ki, Mi, Gi, Ti, k, M, G or T, such as 10Gi
                      rule: self.matches('^[1-9][0-9]{0,8}([KMGT]i|[kMGT])$')
                  storageClassName:
                    description: |-
                      Name of the StorageClass for the cluster's PersistentVolumeClaims. Defaults to the default
                      StorageClass. Cannot be changed after creation.
                    maxLength: 253
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: storage.storageClassName cannot change after creation
                  rule: has(self.storageClassName) == has(oldSelf.storageClassName) && (!has(self.storageClassName) || self.storageClassName == oldSelf.storageClassName)
              storageTemplate:
                default:
                  annotations: {}
                  labels: {}
                  nodeSelector: {}
                  resources:
                    limits: {}
                    requests: {}
                  tolerations: []
                description: |-
                  Settings for the storage pods and the archive pod, such as resources, scheduling constraints, security
                  contexts and sidecars. A change causes a rolling restart.
                properties:
                  affinity:
                    description: Node affinity, pod affinity and pod anti-affinity rules of the pods, as in a Pod spec.
                    nullable: true
                    properties:
                      nodeAffinity:
                        description: Rules that constrain which Kubernetes nodes the pods are scheduled on, based on node labels.
                        nullable: true
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: |-
                              Weighted node preferences. The scheduler prefers the node with the highest sum of matching
                              weights.
                            items:
                              description: A weighted preference for Kubernetes nodes that match a term.
                              properties:
                                preference:
                                  description: The node selector term that preferred nodes match.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: Requirements on the node's labels.
                                      items:
                                        description: A selector requirement that relates a key to a set of values.
                                        properties:
                                          key:
                                            description: The label key or field name that the requirement applies to.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: |-
                                              How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                              Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                    matchFields:
                                      description: Requirements on the node's fields, such as metadata.name.
                                      items:
                                        description: A selector requirement that relates a key to a set of values.
                                        properties:
                                          key:
                                            description: The label key or field name that the requirement applies to.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: |-
                                              How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                              Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                  type: object
                                weight:
                                  description: Weight of this preference, from 1 to 100.
                                  format: int32
                                  nullable: true
                                  type: integer
                              type: object
                            nullable: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: Requirements that a Kubernetes node must meet for the pods to be scheduled on it.
                            nullable: true
                            properties:
                              nodeSelectorTerms:
                                description: Node selector terms. A node must match at least one of them.
                                items:
                                  description: A node selector term. A Kubernetes node must meet all of its requirements.
                                  properties:
                                    matchExpressions:
                                      description: Requirements on the node's labels.
                                      items:
                                        description: A selector requirement that relates a key to a set of values.
                                        properties:
                                          key:
                                            description: The label key or field name that the requirement applies to.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: |-
                                              How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                              Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                    matchFields:
                                      description: Requirements on the node's fields, such as metadata.name.
                                      items:
                                        description: A selector requirement that relates a key to a set of values.
                                        properties:
                                          key:
                                            description: The label key or field name that the requirement applies to.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: |-
                                              How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                              Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                  type: object
                                nullable: true
                                type: array
                            type: object
                        type: object
                      podAffinity:
                        description: Rules that place the pods in the same node or zone as certain other pods.
                        nullable: true
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: Weighted terms that the scheduler tries to satisfy. Terms with a higher weight take priority.
                            items:
                              description: A weighted pod affinity term.
                              properties:
                                podAffinityTerm:
                                  description: The pod affinity term that the weight applies to.
                                  nullable: true
                                  properties:
                                    labelSelector:
                                      description: Label selector for the pods that this term refers to.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: Label requirements that a selected object must all meet.
                                          items:
                                            description: A selector requirement that relates a key to a set of values.
                                            properties:
                                              key:
                                                description: The label key or field name that the requirement applies to.
                                                nullable: true
                                                type: string
                                              operator:
                                                description: |-
                                                  How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                                  Gt and Lt.
                                                nullable: true
                                                type: string
                                              values:
                                                description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                            type: object
                                          nullable: true
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: Labels and values that a selected object must have.
                                          nullable: true
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: |-
                                        Pod label keys. Only pods that have the same values for these labels as the pod being scheduled
                                        are considered.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    mismatchLabelKeys:
                                      description: |-
                                        Pod label keys. Only pods that have different values for these labels than the pod being scheduled
                                        are considered.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    namespaceSelector:
                                      description: Label selector for the namespaces in which to look for matching pods.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: Label requirements that a selected object must all meet.
                                          items:
                                            description: A selector requirement that relates a key to a set of values.
                                            properties:
                                              key:
                                                description: The label key or field name that the requirement applies to.
                                                nullable: true
                                                type: string
                                              operator:
                                                description: |-
                                                  How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                                  Gt and Lt.
                                                nullable: true
                                                type: string
                                              values:
                                                description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                            type: object
                                          nullable: true
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: Labels and values that a selected object must have.
                                          nullable: true
                                          type: object
                                      type: object
                                    namespaces:
                                      description: Namespaces in which to look for matching pods. Defaults to the cluster's namespace.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    topologyKey:
                                      description: |-
                                        Node label that defines the topology domain. Nodes with the same value for it count as one
                                        location.
                                      nullable: true
                                      type: string
                                  type: object
                                weight:
                                  description: Weight of this term, from 1 to 100.
                                  format: int32
                                  nullable: true
                                  type: integer
                              type: object
                            nullable: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: Terms that must all be satisfied for a pod to be scheduled on a node.
                            items:
                              description: A set of pods to share a topology domain with (affinity) or to avoid (anti-affinity).
                              properties:
                                labelSelector:
                                  description: Label selector for the pods that this term refers to.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: Label requirements that a selected object must all meet.
                                      items:
                                        description: A selector requirement that relates a key to a set of values.
                                        properties:
                                          key:
                                            description: The label key or field name that the requirement applies to.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: |-
                                              How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                              Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: Labels and values that a selected object must have.
                                      nullable: true
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: |-
                                    Pod label keys. Only pods that have the same values for these labels as the pod being scheduled
                                    are considered.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                mismatchLabelKeys:
                                  description: |-
                                    Pod label keys. Only pods that have different values for these labels than the pod being scheduled
                                    are considered.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                namespaceSelector:
                                  description: Label selector for the namespaces in which to look for matching pods.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: Label requirements that a selected object must all meet.
                                      items:
                                        description: A selector requirement that relates a key to a set of values.
                                        properties:
                                          key:
                                            description: The label key or field name that the requirement applies to.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: |-
                                              How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                              Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: Labels and values that a selected object must have.
                                      nullable: true
                                      type: object
                                  type: object
                                namespaces:
                                  description: Namespaces in which to look for matching pods. Defaults to the cluster's namespace.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                topologyKey:
                                  description: |-
                                    Node label that defines the topology domain. Nodes with the same value for it count as one
                                    location.
                                  nullable: true
                                  type: string
                              type: object
                            nullable: true
                            type: array
                        type: object
                      podAntiAffinity:
                        description: Rules that keep the pods out of the node or zone of certain other pods.
                        nullable: true
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: Weighted terms that the scheduler tries to satisfy. Terms with a higher weight take priority.
                            items:
                              description: A weighted pod affinity term.
                              properties:
                                podAffinityTerm:
                                  description: The pod affinity term that the weight applies to.
                                  nullable: true
                                  properties:
                                    labelSelector:
                                      description: Label selector for the pods that this term refers to.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: Label requirements that a selected object must all meet.
                                          items:
                                            description: A selector requirement that relates a key to a set of values.
                                            properties:
                                              key:
                                                description: The label key or field name that the requirement applies to.
                                                nullable: true
                                                type: string
                                              operator:
                                                description: |-
                                                  How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                                  Gt and Lt.
                                                nullable: true
                                                type: string
                                              values:
                                                description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                            type: object
                                          nullable: true
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: Labels and values that a selected object must have.
                                          nullable: true
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: |-
                                        Pod label keys. Only pods that have the same values for these labels as the pod being scheduled
                                        are considered.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    mismatchLabelKeys:
                                      description: |-
                                        Pod label keys. Only pods that have different values for these labels than the pod being scheduled
                                        are considered.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    namespaceSelector:
                                      description: Label selector for the namespaces in which to look for matching pods.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: Label requirements that a selected object must all meet.
                                          items:
                                            description: A selector requirement that relates a key to a set of values.
                                            properties:
                                              key:
                                                description: The label key or field name that the requirement applies to.
                                                nullable: true
                                                type: string
                                              operator:
                                                description: |-
                                                  How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                                  Gt and Lt.
                                                nullable: true
                                                type: string
                                              values:
                                                description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                            type: object
                                          nullable: true
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: Labels and values that a selected object must have.
                                          nullable: true
                                          type: object
                                      type: object
                                    namespaces:
                                      description: Namespaces in which to look for matching pods. Defaults to the cluster's namespace.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    topologyKey:
                                      description: |-
                                        Node label that defines the topology domain. Nodes with the same value for it count as one
                                        location.
                                      nullable: true
                                      type: string
                                  type: object
                                weight:
                                  description: Weight of this term, from 1 to 100.
                                  format: int32
                                  nullable: true
                                  type: integer
                              type: object
                            nullable: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: Terms that must all be satisfied for a pod to be scheduled on a node.
                            items:
                              description: A set of pods to share a topology domain with (affinity) or to avoid (anti-affinity).
                              properties:
                                labelSelector:
                                  description: Label selector for the pods that this term refers to.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: Label requirements that a selected object must all meet.
                                      items:
                                        description: A selector requirement that relates a key to a set of values.
                                        properties:
                                          key:
                                            description: The label key or field name that the requirement applies to.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: |-
                                              How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                              Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: Labels and values that a selected object must have.
                                      nullable: true
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: |-
                                    Pod label keys. Only pods that have the same values for these labels as the pod being scheduled
                                    are considered.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                mismatchLabelKeys:
                                  description: |-
                                    Pod label keys. Only pods that have different values for these labels than the pod being scheduled
                                    are considered.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                namespaceSelector:
                                  description: Label selector for the namespaces in which to look for matching pods.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: Label requirements that a selected object must all meet.
                                      items:
                                        description: A selector requirement that relates a key to a set of values.
                                        properties:
                                          key:
                                            description: The label key or field name that the requirement applies to.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: |-
                                              How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                              Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: Labels and values that a selected object must have.
                                      nullable: true
                                      type: object
                                  type: object
                                namespaces:
                                  description: Namespaces in which to look for matching pods. Defaults to the cluster's namespace.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                topologyKey:
                                  description: |-
                                    Node label that defines the topology domain. Nodes with the same value for it count as one
                                    location.
                                  nullable: true
                                  type: string
                              type: object
                            nullable: true
                            type: array
                        type: object
                    type: object
                  annotations:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Additional annotations for the pods.
                    type: object
                  env:
                    description: Additional environment variables for the database container and the init containers.
                    items:
                      description: An environment variable.
                      properties:
                        name:
                          description: Name of the variable. Required.
                          maxLength: 253
                          type: string
                          x-kubernetes-validations:
                          - message: 'this variable name is reserved: the operator sets HOSTNAME and the variables that start with BOREALIS_, except BOREALIS_LOG, BOREALIS_LOG_FORMAT and BOREALIS_SCRUB_*'
                            rule: '!self.matches(''^(HOSTNAME$|BOREALIS_)'') || self.matches(''^BOREALIS_(LOG$|LOG_FORMAT$|SCRUB_)'')'
                        value:
                          description: Value of the variable.
                          nullable: true
                          type: string
                        valueFrom:
                          description: Source of the value, instead of a literal value.
                          nullable: true
                          properties:
                            configMapKeyRef:
                              description: A key of a ConfigMap in the cluster's namespace.
                              nullable: true
                              properties:
                                key:
                                  description: The key to read.
                                  nullable: true
                                  type: string
                                name:
                                  description: Name of the object.
                                  nullable: true
                                  type: string
                                optional:
                                  description: Whether the container starts even if the object or the key is missing.
                                  nullable: true
                                  type: boolean
                              type: object
                            fieldRef:
                              description: A field of the pod, such as metadata.name.
                              nullable: true
                              properties:
                                apiVersion:
                                  description: API version of the field path. Defaults to v1.
                                  nullable: true
                                  type: string
                                fieldPath:
                                  description: Path of the field.
                                  nullable: true
                                  type: string
                              type: object
                            resourceFieldRef:
                              description: A resource request or limit of a container.
                              nullable: true
                              properties:
                                containerName:
                                  description: Name of the container. Defaults to the container that has the variable.
                                  nullable: true
                                  type: string
                                divisor:
                                  description: Unit of the value, such as 1Mi. Defaults to 1.
                                  nullable: true
                                  x-kubernetes-int-or-string: true
                                resource:
                                  description: The resource, such as limits.memory.
                                  nullable: true
                                  type: string
                              type: object
                            secretKeyRef:
                              description: A key of a Secret in the cluster's namespace.
                              nullable: true
                              properties:
                                key:
                                  description: The key to read.
                                  nullable: true
                                  type: string
                                name:
                                  description: Name of the object.
                                  nullable: true
                                  type: string
                                optional:
                                  description: Whether the container starts even if the object or the key is missing.
                                  nullable: true
                                  type: boolean
                              type: object
                          type: object
                      required:
                      - name
                      type: object
                    maxItems: 128
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  imagePullSecrets:
                    description: Secrets in the cluster's namespace that are used to pull the container image.
                    items:
                      description: A reference to an object in the same namespace.
                      properties:
                        name:
                          description: Name of the referenced object.
                          nullable: true
                          type: string
                      type: object
                    type: array
                  labels:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Additional labels for the pods. These labels cannot override the labels that the operator sets.
                    type: object
                  nodeSelector:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Labels that a Kubernetes node must have for the pods to be scheduled on it.
                    type: object
                  podSecurityContext:
                    description: |-
                      Security context of the pods. If unset, runAsUser, runAsGroup and fsGroup are 65532. If set, those
                      three have no default, so an empty object lets OpenShift assign them.
                    nullable: true
                    properties:
                      appArmorProfile:
                        description: AppArmor profile of the containers.
                        nullable: true
                        properties:
                          localhostProfile:
                            description: Name of the profile on the Kubernetes node, if the type is Localhost.
                            nullable: true
                            type: string
                          type:
                            description: 'Kind of profile: RuntimeDefault, Localhost or Unconfined.'
                            nullable: true
                            type: string
                        type: object
                      fsGroup:
                        description: Group ID that owns the pod's volumes.
                        format: int64
                        nullable: true
                        type: integer
                      fsGroupChangePolicy:
                        description: |-
                          When the ownership of a volume's files is changed: Always or OnRootMismatch. Defaults to
                          OnRootMismatch.
                        nullable: true
                        type: string
                      runAsGroup:
                        description: Primary group ID of the containers' processes.
                        format: int64
                        nullable: true
                        type: integer
                      runAsNonRoot:
                        description: Whether the kubelet refuses to start a container as root. Defaults to true.
                        nullable: true
                        type: boolean
                      runAsUser:
                        description: User ID of the containers' processes.
                        format: int64
                        nullable: true
                        type: integer
                      seLinuxChangePolicy:
                        description: 'How volumes get their SELinux label: MountOption or Recursive.'
                        nullable: true
                        type: string
                      seLinuxOptions:
                        description: SELinux context of the containers.
                        nullable: true
                        properties:
                          level:
                            description: SELinux level.
                            nullable: true
                            type: string
                          role:
                            description: SELinux role.
                            nullable: true
                            type: string
                          type:
                            description: SELinux type.
                            nullable: true
                            type: string
                          user:
                            description: SELinux user.
                            nullable: true
                            type: string
                        type: object
                      seccompProfile:
                        description: Seccomp profile of the containers. Defaults to the type RuntimeDefault.
                        nullable: true
                        properties:
                          localhostProfile:
                            description: Name of the profile on the Kubernetes node, if the type is Localhost.
                            nullable: true
                            type: string
                          type:
                            description: 'Kind of profile: RuntimeDefault, Localhost or Unconfined.'
                            nullable: true
                            type: string
                        type: object
                      supplementalGroups:
                        description: Additional group IDs of the containers' processes.
                        items:
                          format: int64
                          type: integer
                        nullable: true
                        type: array
                      supplementalGroupsPolicy:
                        description: Whether the image's groups are added (Merge) or not (Strict).
                        nullable: true
                        type: string
                      sysctls:
                        description: Namespaced kernel parameters of the pod.
                        items:
                          description: A kernel parameter.
                          properties:
                            name:
                              description: Name of the parameter.
                              nullable: true
                              type: string
                            value:
                              description: Value of the parameter.
                              nullable: true
                              type: string
                          type: object
                        nullable: true
                        type: array
                    type: object
                  priorityClassName:
                    description: Name of the PriorityClass for the pods.
                    nullable: true
                    type: string
                  resources:
                    default:
                      limits: {}
                      requests: {}
                    description: |-
                      CPU and memory requests and limits of the container. The default requests are 20m CPU, and 128Mi
                      memory for an instance or 64Mi for a storage node. An instance uses half of its memory limit for its
                      cache.
                    properties:
                      limits:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        default: {}
                        description: |-
                          Maximum compute resources that the container may use, by resource name, such as cpu or memory. By
                          default there are no limits.
                        type: object
                      requests:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        default: {}
                        description: Minimum compute resources reserved for the container, by resource name, such as cpu or memory.
                        type: object
                    type: object
                  securityContext:
                    description: |-
                      Security context of the database container and the init containers. Fields that are not set keep their
                      defaults.
                    nullable: true
                    properties:
                      allowPrivilegeEscalation:
                        description: Whether the process may gain more privileges than its parent. Defaults to false.
                        nullable: true
                        type: boolean
                      appArmorProfile:
                        description: AppArmor profile of the container.
                        nullable: true
                        properties:
                          localhostProfile:
                            description: Name of the profile on the Kubernetes node, if the type is Localhost.
                            nullable: true
                            type: string
                          type:
                            description: 'Kind of profile: RuntimeDefault, Localhost or Unconfined.'
                            nullable: true
                            type: string
                        type: object
                      capabilities:
                        description: Linux capabilities to add and to drop.
                        nullable: true
                        properties:
                          add:
                            description: Capabilities to add.
                            items:
                              type: string
                            nullable: true
                            type: array
                          drop:
                            description: Capabilities to drop. Defaults to ALL.
                            items:
                              type: string
                            nullable: true
                            type: array
                        type: object
                      privileged:
                        description: Whether the container runs in privileged mode.
                        nullable: true
                        type: boolean
                      readOnlyRootFilesystem:
                        description: Whether the root filesystem is read-only. Defaults to true.
                        nullable: true
                        type: boolean
                      runAsGroup:
                        description: Primary group ID of the process. Overrides the pod's setting.
                        format: int64
                        nullable: true
                        type: integer
                      runAsNonRoot:
                        description: Whether the kubelet refuses to start the container as root. Overrides the pod's setting.
                        nullable: true
                        type: boolean
                      runAsUser:
                        description: User ID of the process. Overrides the pod's setting.
                        format: int64
                        nullable: true
                        type: integer
                      seLinuxOptions:
                        description: SELinux context of the container.
                        nullable: true
                        properties:
                          level:
                            description: SELinux level.
                            nullable: true
                            type: string
                          role:
                            description: SELinux role.
                            nullable: true
                            type: string
                          type:
                            description: SELinux type.
                            nullable: true
                            type: string
                          user:
                            description: SELinux user.
                            nullable: true
                            type: string
                        type: object
                      seccompProfile:
                        description: Seccomp profile of the container.
                        nullable: true
                        properties:
                          localhostProfile:
                            description: Name of the profile on the Kubernetes node, if the type is Localhost.
                            nullable: true
                            type: string
                          type:
                            description: 'Kind of profile: RuntimeDefault, Localhost or Unconfined.'
                            nullable: true
                            type: string
                        type: object
                    type: object
                  serviceAccountName:
                    description: Name of the ServiceAccount for the pods. The ServiceAccount's token is not mounted in the pods.
                    nullable: true
                    type: string
                  sidecars:
                    description: Additional containers of the pods, as in a Pod spec. A pod is ready only while its sidecars are ready.
                    items:
                      description: A container, as in a Pod spec.
                      properties:
                        image:
                          description: Image of the container.
                          type: string
                        name:
                          description: Name of the container.
                          maxLength: 253
                          type: string
                          x-kubernetes-validations:
                          - message: 'this container name is reserved: the operator uses archive, begin, instance, recover and storage'
                            rule: '!self.matches(''^(archive|begin|instance|recover|storage)$'')'
                      required:
                      - image
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 16
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  tolerations:
                    default: []
                    description: Tolerations of the pods, as in a Pod spec.
                    items:
                      description: A toleration allows the pods to be scheduled on Kubernetes nodes with a matching taint.
                      properties:
                        effect:
                          description: |-
                            Taint effect to match: NoSchedule, PreferNoSchedule or NoExecute. If unset, the toleration matches all
                            effects.
                          nullable: true
                          type: string
                        key:
                          description: Taint key that the toleration applies to. If unset, the toleration matches all keys.
                          nullable: true
                          type: string
                        operator:
                          description: 'How the taint''s value is matched: Exists or Equal. Defaults to Equal.'
                          nullable: true
                          type: string
                        tolerationSeconds:
                          description: |-
                            Number of seconds for which a pod stays on a node after a matching NoExecute taint is added. If unset,
                            the pod is never evicted for that taint.
                          format: int64
                          nullable: true
                          type: integer
                        value:
                          description: Taint value that the toleration matches when operator is Equal.
                          nullable: true
                          type: string
                      type: object
                    type: array
                  topologySpreadConstraints:
                    description: |-
                      Topology spread constraints of the pods, as in a Pod spec. By default the pods are spread across zones
                      and Kubernetes nodes on a best-effort basis. An entry replaces the default constraint with the same
                      topologyKey.
                    items:
                      description: Specifies how to spread the pods across topology domains, such as zones.
                      properties:
                        labelSelector:
                          description: |-
                            Label selector for the pods that are counted in each domain. Defaults to this cluster's pods of
                            the same component (instances or storage nodes).
                          nullable: true
                          properties:
                            matchExpressions:
                              description: Label requirements that a selected object must all meet.
                              items:
                                description: A selector requirement that relates a key to a set of values.
                                properties:
                                  key:
                                    description: The label key or field name that the requirement applies to.
                                    nullable: true
                                    type: string
                                  operator:
                                    description: |-
                                      How the key relates to the values: In, NotIn, Exists or DoesNotExist. Node selectors also accept
                                      Gt and Lt.
                                    nullable: true
                                    type: string
                                  values:
                                    description: The values to compare with. Must be empty if operator is Exists or DoesNotExist.
                                    items:
                                      type: string
                                    nullable: true
                                    type: array
                                type: object
                              nullable: true
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              description: Labels and values that a selected object must have.
                              nullable: true
                              type: object
                          type: object
                        matchLabelKeys:
                          description: |-
                            Pod label keys. Only pods that have the same values for these labels as the pod being scheduled
                            are counted.
                          items:
                            type: string
                          nullable: true
                          type: array
                        maxSkew:
                          description: Maximum allowed difference in the number of matching pods between topology domains.
                          format: int32
                          nullable: true
                          type: integer
                        minDomains:
                          description: |-
                            Minimum number of eligible domains. If there are fewer, the skew is calculated against a minimum
                            of zero pods.
                          format: int32
                          nullable: true
                          type: integer
                        nodeAffinityPolicy:
                          description: |-
                            Whether the skew calculation includes only nodes that match the pod's node affinity and selector
                            (Honor) or all nodes (Ignore). Defaults to Honor.
                          nullable: true
                          type: string
                        nodeTaintsPolicy:
                          description: |-
                            Whether the skew calculation excludes nodes with taints that the pod does not tolerate (Honor) or
                            includes all nodes (Ignore). Defaults to Ignore.
                          nullable: true
                          type: string
                        topologyKey:
                          description: |-
                            Node label that defines the topology domains. Nodes with the same value for it belong to one
                            domain.
                          nullable: true
                          type: string
                        whenUnsatisfiable:
                          description: 'What to do with a pod that would violate the constraint: DoNotSchedule or ScheduleAnyway.'
                          nullable: true
                          type: string
                      type: object
                    type: array
                  volumeMounts:
                    description: Mounts of the additional volumes in the database container and the init containers.
                    items:
                      description: A mount of a volume in a container.
                      properties:
                        mountPath:
                          description: Absolute path in the container. Required.
                          maxLength: 253
                          type: string
                          x-kubernetes-validations:
                          - message: mountPath must be an absolute path without '.' or '..' segments, and must not be inside or above /data, /tmp, /etc/borealis or /usr/bin, which the operator uses
                            rule: '!self.matches(''^([^/]|/*$|/+(etc|usr)/*$|/+(data|tmp|etc/+borealis|usr/+bin)(/|$))|/[.][.]?(/|$)'')'
                        mountPropagation:
                          description: 'How mounts propagate between the host and the container: None, HostToContainer or Bidirectional.'
                          nullable: true
                          type: string
                        name:
                          description: Name of the volume. Required.
                          nullable: true
                          type: string
                        readOnly:
                          description: Whether the mount is read-only.
                          nullable: true
                          type: boolean
                        subPath:
                          description: Path inside the volume to mount, instead of its root.
                          nullable: true
                          type: string
                        subPathExpr:
                          description: Like subPath, but references to environment variables are expanded.
                          nullable: true
                          type: string
                      required:
                      - mountPath
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-list-map-keys:
                    - mountPath
                    x-kubernetes-list-type: map
                  volumes:
                    description: Additional volumes of the pods, as in a Pod spec.
                    items:
                      description: A volume, as in a Pod spec.
                      properties:
                        name:
                          description: Name of the volume.
                          maxLength: 253
                          type: string
                          x-kubernetes-validations:
                          - message: 'this volume name is reserved: the operator uses administrator, credentials, data, iam, origin, origin-store, peers, store and tmp'
                            rule: '!self.matches(''^(administrator|credentials|data|iam|origin|origin-store|peers|store|tmp)$'')'
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 64
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                type: object
              tls:
                default:
                  mode: Disabled
                description: TLS settings for client connections and for connections between the cluster's pods.
                properties:
                  betweenNodes:
                    description: |-
                      Mutual TLS between the cluster's pods, with certificates that the operator issues and renews. Required
                      rejects unencrypted connections, Preferred accepts both kinds, and Disabled turns TLS off. A change is
                      rolled out in steps while the cluster runs. If unset, the operator fills it in: Required for a new cluster
                      that runs the operator's image, and the current mode for an existing cluster.
                    enum:
                    - Disabled
                    - Preferred
                    - Required
                    nullable: true
                    type: string
                  mode:
                    default: Disabled
                    description: |-
                      Whether clients are required to use TLS. The only value is Disabled (the default), which makes TLS
                      optional: every instance still offers it.
                    enum:
                    - Disabled
                    type: string
                type: object
              users:
                description: |-
                  MySQL accounts whose passwords and privileges the operator manages; at most 64. Removing an entry locks
                  the account.
                items:
                  description: A MySQL account that the operator creates and keeps up to date.
                  properties:
                    grants:
                      description: |-
                        All privileges of the account; at most 64 entries. The operator revokes every other privilege and
                        role. If unset, the operator does not manage the account's privileges. Removing this field revokes all
                        privileges once.
                      items:
                        description: Privileges on all databases, on one database or on one table.
                        properties:
                          database:
                            description: Exact name of the database, or * for global privileges.
                            pattern: ^([*]|[-_$A-Za-z0-9]{1,64})$
                            type: string
                          privileges:
                            description: Names of MySQL privileges in upper case, such as SELECT, CREATE VIEW, ALL or GRANT OPTION.
                            items:
                              pattern: ^[_ A-Z0-9]{1,64}$
                              type: string
                            maxItems: 64
                            minItems: 1
                            type: array
                          table:
                            description: Name of a table or view in the database. If unset, the privileges apply to the whole database.
                            nullable: true
                            pattern: ^[-_$A-Za-z0-9]{1,64}$
                            type: string
                        required:
                        - database
                        - privileges
                        type: object
                      maxItems: 64
                      nullable: true
                      type: array
                    host:
                      description: Host part of the account. Defaults to %, which allows every client address.
                      pattern: ^[-._:/%a-z0-9]{1,255}$
                      type: string
                    name:
                      description: User name of the account. It must not be the administrator's.
                      pattern: ^[-._A-Za-z0-9]{1,32}$
                      type: string
                    passwordSecretKeyRef:
                      description: |-
                        The Secret key that holds the password. If unset, the operator creates the Secret CLUSTER-user-NAME
                        with a random password.
                      nullable: true
                      properties:
                        key:
                          description: Key in its data.
                          pattern: ^[-._A-Za-z0-9]{1,253}$
                          type: string
                        name:
                          description: Name of the ConfigMap or Secret.
                          pattern: ^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$
                          type: string
                      required:
                      - key
                      - name
                      type: object
                    requireTLS:
                      description: If true, the account can connect only with TLS. Defaults to false.
                      type: boolean
                  required:
                  - name
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
            type: object
            x-kubernetes-validations:
            - message: 'promotionTiers requires mode SingleMaster: in MultiMaster mode every instance is already a writer'
              rule: self.mode == 'SingleMaster' || !has(self.promotionTiers) || size(self.promotionTiers) == 0
            - message: 'onlyReaders requires mode SingleMaster: in MultiMaster mode every instance is a writer'
              rule: self.mode == 'SingleMaster' || !has(self.endpoints) || !self.endpoints.exists(name, has(self.endpoints[name].onlyReaders) && self.endpoints[name].onlyReaders)
            - message: in MultiMaster mode realism supports only instanceClass, resumeSeconds and auroraDefaults, because there are no replicas or failovers to simulate
              rule: self.mode == 'SingleMaster' || !has(self.realism) || !(has(self.realism.preset) || has(self.realism.staleEndpointSeconds) || has(self.realism.replicaLagMilliseconds) || has(self.realism.minFailoverSeconds) || has(self.realism.maxFailoverSeconds))
            - message: in MultiMaster mode realism supports only instanceClass, resumeSeconds and auroraDefaults, because there are no replicas or failovers to simulate
              rule: self.mode == 'SingleMaster' || !has(self.parameters) || !self.parameters.exists(name, name in ['borealis_stale_endpoint_seconds', 'borealis_replica_lag_milliseconds', 'borealis_min_failover_seconds', 'borealis_max_failover_seconds'])
            - message: 'bootstrap cannot change after creation: create a new cluster to restore from another source or time'
              rule: (has(self.bootstrap) && (has(self.bootstrap.pointInTime) || has(self.bootstrap.snapshot) || has(self.bootstrap.store) || has(self.bootstrap.volumeSnapshot) || has(self.bootstrap.__import__))) == (has(oldSelf.bootstrap) && (has(oldSelf.bootstrap.pointInTime) || has(oldSelf.bootstrap.snapshot) || has(oldSelf.bootstrap.store) || has(oldSelf.bootstrap.volumeSnapshot) || has(oldSelf.bootstrap.__import__)))
            - message: replication requires mode SingleMaster
              rule: self.mode == 'SingleMaster' || !has(self.replication)
          status:
            default:
              observedGeneration: 0
            description: Most recently observed state of the cluster. Populated by the operator; read-only.
            nullable: true
            properties:
              autoPause:
                description: State of auto-pause. Absent if spec.autoPause is not set.
                nullable: true
                properties:
                  blockedBy:
                    description: The reason why the cluster cannot pause even if it is idle. Absent if nothing prevents a pause.
                    nullable: true
                    type: string
                  generation:
                    default: 0
                    description: The metadata.generation of the spec when the current stage started. A newer spec resumes the cluster.
                    format: int64
                    type: integer
                  since:
                    default: ''
                    description: Time at which the current stage started, in UTC.
                    type: string
                  stage:
                    default: Active
                    description: |-
                      Current stage: Active, Pausing (about to stop the instances), Paused (no instance runs) or Resuming
                      (the instances are starting).
                    enum:
                    - Active
                    - Pausing
                    - Paused
                    - Resuming
                    type: string
                type: object
              backup:
                description: Time range that can be restored from the backup in object storage (spec.backup.store).
                nullable: true
                properties:
                  earliestRestorableTime:
                    description: Earliest time that can be restored from object storage, in UTC.
                    nullable: true
                    type: string
                  latestRestorableTime:
                    description: |-
                      Latest time that can be restored from object storage, in UTC. This value may be a few minutes out of
                      date.
                    nullable: true
                    type: string
                type: object
              bootstrapTime:
                description: Point in time to which the cluster's initial data was cloned or restored (spec.bootstrap), in UTC.
                maxLength: 64
                nullable: true
                type: string
              conditions:
                default: []
                description: |-
                  Latest observations of the cluster's state. The condition types are Ready, WriterAvailable,
                  StorageQuorum, Progressing, Degraded, Updating, Resizing, DeletionProtected, Backtrack, Bootstrapped,
                  Imported, DatabasesApplied, InitSQLApplied, UsersApplied, Initialized, SpecApplied,
                  Backup, Snapshots, Replicating, Replaced, ParametersIneffective and TablesNeedRepair.
                items:
                  description: A condition describes one aspect of the resource's current state.
                  properties:
                    lastTransitionTime:
                      default: ''
                      description: Time at which the condition's status last changed, in UTC.
                      type: string
                    message:
                      default: ''
                      description: Human-readable explanation of the condition's status.
                      type: string
                    observedGeneration:
                      default: 0
                      description: The metadata.generation of the spec that the condition was computed from.
                      format: int64
                      type: integer
                    reason:
                      default: ''
                      description: Machine-readable reason for the condition's status, in CamelCase.
                      type: string
                    status:
                      default: ''
                      description: 'Status of the condition: True, False or Unknown.'
                      type: string
                    type:
                      description: Type of the condition, such as Ready or StorageQuorum.
                      type: string
                  required:
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentialsSecret:
                default: ''
                description: Name of the Secret with the database administrator's user name and password.
                type: string
              earliestRestorableTime:
                description: |-
                  Earliest time to which the cluster can be backtracked or cloned, in UTC. Limited by
                  spec.backtrackWindow.
                nullable: true
                type: string
              endpoints:
                default:
                  instances: {}
                description: Addresses (host:port) that applications connect to.
                properties:
                  cluster:
                    description: Address (host:port) of the cluster endpoint, which routes to the writer. SingleMaster mode only.
                    nullable: true
                    type: string
                  instances:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Address (host:port) of each instance endpoint, by instance name.
                    type: object
                  reader:
                    description: |-
                      Address (host:port) of the reader endpoint, which routes to the replicas, or to the writer if no
                      replica is ready. SingleMaster mode only.
                    nullable: true
                    type: string
                type: object
              epoch:
                description: Writer epoch, a counter that increases with every failover. SingleMaster mode only.
                format: int64
                nullable: true
                type: integer
              faults:
                description: The active faults that `kubectl aurora break` has started for a duration.
                items:
                  description: A simulated fault of one node.
                  properties:
                    kind:
                      default: ''
                      description: 'Kind of fault: keep-down, freeze, isolate, isolate-inbound or isolate-outbound.'
                      type: string
                    node:
                      default: ''
                      description: Name of the instance or storage node.
                      type: string
                    until:
                      default: ''
                      description: Time at which the fault ends, in UTC.
                      type: string
                  type: object
                type: array
              handledAnnotations:
                additionalProperties:
                  items:
                    type: string
                  type: array
                description: |-
                  For each annotation that requests an operation, such as a failover or a backtrack, the values from
                  manifests that the operator has already handled. Applying one of these values again has no effect.
                type: object
              incompleteBacktrack:
                description: |-
                  A backtrack that completed on a quorum of storage nodes but not on all of them. When a storage node
                  that missed the backtrack returns, its old disk is erased. This field is cleared once every storage
                  node is healthy again.
                nullable: true
                properties:
                  moment:
                    default: 0
                    description: Target time of the backtrack, in milliseconds since the Unix epoch.
                    format: int64
                    type: integer
                  since:
                    default: ''
                    description: Time at which the current stage of the backtrack started, in UTC.
                    type: string
                  stage:
                    default: Preparing
                    description: |-
                      Current stage of the backtrack: Preparing (the archive builds the restore point), Stopping (instances
                      shut down), Recording (the archive saves the last writes), Replacing (storage nodes shut down) or
                      Beginning (storage nodes load the restore point).
                    enum:
                    - Preparing
                    - Stopping
                    - Recording
                    - Replacing
                    - Beginning
                    type: string
                  to:
                    default: ''
                    description: 'Target of the backtrack as it was requested: a time or a snapshot name.'
                    type: string
                type: object
              instanceCount:
                default: 0
                description: Number of instance pods that exist. Used by the scale subresource.
                format: int32
                type: integer
              instances:
                default: []
                description: Observed state of each database instance.
                items:
                  description: Observed state of a database instance.
                  properties:
                    lagMillisecondsAtMost:
                      description: |-
                        Upper bound of the replica lag in milliseconds, rounded up to 10, 100, 1000 and so on. Absent for a
                        writer.
                      format: int64
                      nullable: true
                      type: integer
                    name:
                      description: Name of the instance and of its pod.
                      type: string
                    ready:
                      default: false
                      description: Whether the instance is ready to accept SQL statements.
                      type: boolean
                    role:
                      default: ''
                      description: |-
                        Role of the instance: writer, reader, fenced (a former writer that has been superseded), or unknown if
                        it is unreachable.
                      type: string
                    state:
                      default: ''
                      description: |-
                        State of the instance: starting, recovering, available, isolated (no storage quorum), stopping or
                        unreachable.
                      type: string
                    zone:
                      description: Availability zone in which the instance runs, if known.
                      nullable: true
                      type: string
                  required:
                  - name
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              lastFailover:
                description: The most recent failover. SingleMaster mode only.
                nullable: true
                properties:
                  from:
                    description: Name of the instance that was the writer before the failover.
                    nullable: true
                    type: string
                  milliseconds:
                    description: |-
                      Duration of the promotion in milliseconds, from detecting the loss of the old writer until the new
                      writer accepted writes.
                    format: int64
                    nullable: true
                    type: integer
                  reason:
                    default: ''
                    description: |-
                      Cause of the failover: Resigned (planned switchover), Disconnected (the writer's connections closed),
                      Silent (the writer stopped responding), FirstStart or Unknown.
                    type: string
                  time:
                    default: ''
                    description: Time at which the operator observed the failover, in UTC.
                    type: string
                  to:
                    default: ''
                    description: Name of the instance that was promoted to writer.
                    type: string
                type: object
              latestRestorableTime:
                description: |-
                  Latest time to which the cluster can be backtracked or cloned, in UTC. Updated about once a minute, so
                  the actual value is usually more recent.
                nullable: true
                type: string
              observedGeneration:
                default: 0
                description: The metadata.generation of the spec that this status reflects.
                format: int64
                type: integer
              operations:
                description: |-
                  The operations that AuroraSnapshot and AuroraBacktrack resources have requested. This record keeps a
                  resource that is deleted and created again from repeating its operation.
                properties:
                  backtracks:
                    description: The backtracks that have been started or refused, oldest first. They are not repeated.
                    items:
                      description: A backtrack that an AuroraBacktrack has requested.
                      properties:
                        completionTime:
                          description: Time at which the backtrack completed or failed, in UTC.
                          nullable: true
                          type: string
                        message:
                          description: Why the backtrack failed.
                          nullable: true
                          type: string
                        name:
                          default: ''
                          description: Name of the AuroraBacktrack.
                          type: string
                        phase:
                          default: Pending
                          description: 'Progress of the backtrack: Running, Completed or Failed.'
                          enum:
                          - Pending
                          - Running
                          - Completed
                          - Failed
                          - Deleted
                          type: string
                        startTime:
                          default: ''
                          description: Time at which the operator started or refused the backtrack, in UTC.
                          type: string
                        targetTime:
                          description: Point in time to which the cluster is rewound, in UTC.
                          nullable: true
                          type: string
                        to:
                          default: ''
                          description: 'Target of the backtrack as it was requested: a time or a snapshot name.'
                          type: string
                        uid:
                          default: ''
                          description: UID of the AuroraBacktrack that made the request first.
                          type: string
                      type: object
                    type: array
                  snapshots:
                    description: The snapshots that have been taken, oldest first. They are not taken again.
                    items:
                      description: A snapshot that an AuroraSnapshot has taken.
                      properties:
                        deletionPolicy:
                          default: Retain
                          description: Whether the snapshot is deleted together with the AuroraSnapshot.
                          enum:
                          - Retain
                          - Delete
                          type: string
                        name:
                          default: ''
                          description: Name of the AuroraSnapshot and of its snapshot.
                          type: string
                        time:
                          default: ''
                          description: Point in time that the snapshot represents, in UTC.
                          type: string
                      type: object
                    type: array
                type: object
              phase:
                default: ''
                description: |-
                  Summary of the cluster's state: Creating, Available, Degraded, FailingOver, QuorumLost, Hibernating,
                  Hibernated, AutoPaused, Resuming, Backtracking or Invalid.
                type: string
              ready:
                default: ''
                description: Number of ready instances out of the desired number, such as 3/3.
                type: string
              requestedBacktrack:
                description: |-
                  The backtrack that is in progress, requested by an AuroraBacktrack or by the borealis.dev/backtrack-to
                  annotation.
                nullable: true
                properties:
                  moment:
                    default: 0
                    description: Target time of the backtrack, in milliseconds since the Unix epoch.
                    format: int64
                    type: integer
                  since:
                    default: ''
                    description: Time at which the current stage of the backtrack started, in UTC.
                    type: string
                  stage:
                    default: Preparing
                    description: |-
                      Current stage of the backtrack: Preparing (the archive builds the restore point), Stopping (instances
                      shut down), Recording (the archive saves the last writes), Replacing (storage nodes shut down) or
                      Beginning (storage nodes load the restore point).
                    enum:
                    - Preparing
                    - Stopping
                    - Recording
                    - Replacing
                    - Beginning
                    type: string
                  to:
                    default: ''
                    description: 'Target of the backtrack as it was requested: a time or a snapshot name.'
                    type: string
                type: object
              requestedFailover:
                description: |-
                  The planned failover that is in progress, requested by the borealis.dev/failover-to annotation or by a
                  rolling update.
                nullable: true
                properties:
                  deadline:
                    default: ''
                    description: Time at which the request is abandoned if no instance has been promoted, in UTC.
                    type: string
                  fromEpoch:
                    default: 0
                    description: |-
                      Value of the failover counter (the writer epoch) at the time of the request. The failover is complete
                      when the epoch exceeds this value.
                    format: int64
                    type: integer
                  to:
                    default: ''
                    description: Name of the instance to promote. If empty, the instance is chosen by promotion tier.
                    type: string
                type: object
              selector:
                default: ''
                description: Label selector for the instance pods. Used by the scale subresource.
                type: string
              setup:
                description: Progress of spec.bootstrap.import, spec.bootstrap.initSQL, spec.databases and spec.users.
                nullable: true
                properties:
                  completedScripts:
                    description: Names of the init SQL scripts that have run to their end. These scripts never run again.
                    items:
                      type: string
                    type: array
                  import:
                    description: Progress of spec.bootstrap.import.
                    nullable: true
                    properties:
                      attempts:
                        default: 0
                        description: Number of attempts that have started to copy.
                        format: int64
                        type: integer
                      bytesCopied:
                        default: 0
                        description: Total size of the copied values in bytes.
                        format: int64
                        type: integer
                      rowsCopied:
                        default: 0
                        description: Number of rows that have been copied.
                        format: int64
                        type: integer
                      rowsEstimated:
                        default: 0
                        description: The source's estimate of the total number of rows.
                        format: int64
                        type: integer
                      stage:
                        default: ''
                        description: 'Current stage of the import: CreatingSchema, Copying, Verifying or Completed.'
                        type: string
                      tables:
                        default: 0
                        description: Number of tables to copy.
                        format: int64
                        type: integer
                      tablesCopied:
                        default: 0
                        description: Number of tables whose rows have been copied.
                        format: int64
                        type: integer
                      tablesVerified:
                        default: 0
                        description: Number of tables whose copy has the same checksum as the source.
                        format: int64
                        type: integer
                    type: object
                  managesReplication:
                    description: Whether the operator has applied spec.replication, and resets the source when that field is removed.
                    type: boolean
                  managesUsers:
                    default: false
                    description: Whether the operator manages accounts, which it locks when they are removed from spec.users.
                    type: boolean
                  revision:
                    default: ''
                    description: |-
                      Hash of the spec fields that the conditions Imported, DatabasesApplied, InitSQLApplied and
                      UsersApplied describe.
                    type: string
                type: object
              snapshotMade:
                description: |-
                  Value of the borealis.dev/snapshot annotation, once that snapshot has been created. This record
                  prevents the snapshot from being created again.
                nullable: true
                type: string
              snapshots:
                description: Snapshots that the cluster can be backtracked to or cloned from, oldest first.
                items:
                  description: A named snapshot of the cluster's data.
                  properties:
                    name:
                      default: ''
                      description: Name of the snapshot, for use in a backtrack or in spec.bootstrap.snapshot.
                      type: string
                    size:
                      default: ''
                      description: |-
                        Size of the data in the snapshot, such as 120Mi. The snapshot may use less disk space, because it
                        shares files with the archive.
                      type: string
                    time:
                      default: ''
                      description: Point in time that the snapshot represents, in UTC.
                      type: string
                    volumeSnapshot:
                      description: |-
                        Name of the VolumeSnapshot that contains this snapshot, once it is ready to use. Requires
                        spec.backup.volumeSnapshots.
                      nullable: true
                      type: string
                  type: object
                type: array
              storage:
                default:
                  nodes: []
                  quorum: false
                  ready: ''
                description: Observed state of the storage nodes.
                properties:
                  archiveSize:
                    description: |-
                      Size of the archive's volume, not counting an unfinished expansion. spec.storage.archiveSize cannot be
                      set below this size.
                    maxLength: 64
                    nullable: true
                    type: string
                  nodes:
                    default: []
                    description: Observed state of each storage node.
                    items:
                      description: Observed state of a storage node.
                      properties:
                        name:
                          default: ''
                          description: Name of the storage node and of its pod.
                          type: string
                        voting:
                          default: false
                          description: Whether the storage node is healthy and counts toward the write quorum.
                          type: boolean
                        zone:
                          description: Availability zone in which the storage node runs, if known.
                          nullable: true
                          type: string
                      type: object
                    type: array
                  quorum:
                    default: false
                    description: Whether enough storage nodes are healthy to commit writes.
                    type: boolean
                  ready:
                    default: ''
                    description: Number of healthy storage nodes out of the desired number, such as 6/6.
                    type: string
                  size:
                    description: |-
                      Size of the largest storage node volume, not counting an unfinished expansion. spec.storage.size cannot
                      be set below this size.
                    maxLength: 64
                    nullable: true
                    type: string
                type: object
              updating:
                description: |-
                  Progress of a rolling update, as updated pods out of all pods, such as 2/9. Absent if no update is in
                  progress.
                nullable: true
                type: string
              upgradeAvailable:
                description: |-
                  The operator's own image, to which the cluster can be upgraded. Absent if the cluster already runs
                  that image.
                nullable: true
                type: string
              writer:
                description: Name of the current writer instance, or of the last one during a failover. SingleMaster mode only.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: AuroraCluster
        type: object
        x-kubernetes-validations:
        - message: metadata.name must consist of 1 to 40 lowercase letters, digits or '-', start with a letter, and end with a letter or digit
          rule: size(self.metadata.name) <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
        - message: metadata.name must not end in -storage, because it could collide with the storage nodes of another cluster
          rule: '!self.metadata.name.endsWith(''-storage'')'
        - message: 'promotionTiers keys must be instance names of this cluster: its metadata.name followed by a suffix from -0 to -15'
          rule: '!has(self.spec.promotionTiers) || self.spec.promotionTiers.all(name, name.matches(''-([0-9]|1[0-5])$'') && name.substring(0, name.lastIndexOf(''-'')) == self.metadata.name)'
        - message: the endpoint name and the cluster name together must not exceed 55 characters
          rule: '!has(self.spec.endpoints) || self.spec.endpoints.all(name, size(name) + size(self.metadata.name) <= 55)'
        - message: 'an endpoint''s instances and except entries must be instance names of this cluster: its metadata.name followed by a suffix from -0 to -15'
          rule: '!has(self.spec.endpoints) || self.spec.endpoints.all(name, !has(self.spec.endpoints[name].instances) || self.spec.endpoints[name].instances.all(one, one.matches(''-([0-9]|1[0-5])$'') && one.substring(0, one.lastIndexOf(''-'')) == self.metadata.name))'
        - message: 'an endpoint''s instances and except entries must be instance names of this cluster: its metadata.name followed by a suffix from -0 to -15'
          rule: '!has(self.spec.endpoints) || self.spec.endpoints.all(name, !has(self.spec.endpoints[name].except) || self.spec.endpoints[name].except.all(one, one.matches(''-([0-9]|1[0-5])$'') && one.substring(0, one.lastIndexOf(''-'')) == self.metadata.name))'
        - message: 'storage.size cannot be less than the current size of the volumes: volumes can only be expanded'
          rule: '!isQuantity(self.spec.storage.size) || self.spec.storage.size == oldSelf.spec.storage.size || quantity(self.spec.storage.size).compareTo(quantity(has(oldSelf.status) && has(oldSelf.status.storage.size) ? oldSelf.status.storage.size : oldSelf.spec.storage.size)) >= 0'
        - message: 'service.nodePorts keys must be endpoints of this cluster: its metadata.name followed by a suffix from -0 to -15, by -custom-NAME, or in SingleMaster mode by -cluster or -cluster-ro'
          rule: '!has(self.spec.service) || !has(self.spec.service.nodePorts) || self.spec.service.nodePorts.all(name, size(name) > size(self.metadata.name) && name.substring(0, size(self.metadata.name)) == self.metadata.name && (name.substring(size(self.metadata.name)).matches(''^-([0-9]|1[0-5]|custom-[a-z]([-a-z0-9]*[a-z0-9])?)$'') || (self.spec.mode == ''SingleMaster'' && name.substring(size(self.metadata.name)).matches(''^-cluster(-ro)?$''))))'
        - message: 'storage.archiveSize cannot be less than the current size of the archive''s volume: volumes can only be expanded'
          rule: '!has(self.spec.storage.archiveSize) || !isQuantity(self.spec.storage.archiveSize) || !has(oldSelf.status) || !has(oldSelf.status.storage.archiveSize) || (has(oldSelf.spec.storage.archiveSize) && self.spec.storage.archiveSize == oldSelf.spec.storage.archiveSize) || quantity(self.spec.storage.archiveSize).compareTo(quantity(oldSelf.status.storage.archiveSize)) >= 0'
        - message: 'bootstrap cannot change after creation: create a new cluster to restore from another source or time'
          rule: '!has(self.spec.bootstrap) || !has(self.spec.bootstrap.pointInTime) || !has(oldSelf.spec.bootstrap) || !has(oldSelf.spec.bootstrap.pointInTime) || (has(oldSelf.status) && has(oldSelf.status.bootstrapTime) ? !has(self.spec.bootstrap.pointInTime.time) || self.spec.bootstrap.pointInTime.time == oldSelf.status.bootstrapTime : !has(oldSelf.spec.bootstrap.pointInTime.time) || (has(self.spec.bootstrap.pointInTime.time) && self.spec.bootstrap.pointInTime.time == oldSelf.spec.bootstrap.pointInTime.time))'
        - message: 'bootstrap cannot change after creation: create a new cluster to restore from another source or time'
          rule: '!has(self.spec.bootstrap) || !has(self.spec.bootstrap.snapshot) || !has(oldSelf.spec.bootstrap) || !has(oldSelf.spec.bootstrap.snapshot) || (has(oldSelf.status) && has(oldSelf.status.bootstrapTime) ? !has(self.spec.bootstrap.snapshot.time) || self.spec.bootstrap.snapshot.time == oldSelf.status.bootstrapTime : !has(oldSelf.spec.bootstrap.snapshot.time) || (has(self.spec.bootstrap.snapshot.time) && self.spec.bootstrap.snapshot.time == oldSelf.spec.bootstrap.snapshot.time))'
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.instances
        statusReplicasPath: .status.instanceCount
      status: {}
{{- include "operator.protection" . }}
{{- end }}
