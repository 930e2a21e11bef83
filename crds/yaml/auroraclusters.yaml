apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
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
        description: Auto-generated derived type for AuroraClusterSpec via `CustomResource`
        properties:
          spec:
            description: 'An Aurora-shaped MySQL cluster: instances over a shared, replicated volume.'
            properties:
              backtrackWindow:
                description: |-
                  How long ago a moment may be to which the cluster can go back, up to 72h, such as 24h or 90m; 0: none. One more pod
                  records what is written; the condition Backtrack says how that is.
                maxLength: 4
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: backtrackWindow must be hours up to 72h or minutes up to 999m, such as 24h, or 0
                  rule: self.matches('^(0|[1-9][0-9]{0,2}m|([1-9]|[1-6][0-9]|7[0-2])h)$')
              backup:
                description: |-
                  A copy of the history in an object store, from which the cluster comes back when all its disks are lost (bootstrap.store).
                  The condition Backup says how that is.
                nullable: true
                properties:
                  retention:
                    default: 7d
                    description: 'How long ago a moment may be to which the store can take the cluster back: 1d to 365d.'
                    maxLength: 4
                    type: string
                    x-kubernetes-validations:
                    - message: backup.retention must be 1d to 365d
                      rule: self.matches('^([1-9]|[1-9][0-9]|[12][0-9][0-9]|3[0-5][0-9]|36[0-5])d$')
                  snapshots:
                    description: Snapshots at certain times. They are on the volume of the history; the condition Snapshots says how they are.
                    nullable: true
                    properties:
                      keep:
                        default: 7
                        description: How many of these are kept, 1 to 100; the oldest go. Those that somebody has made by name stay.
                        format: int32
                        type: integer
                        x-kubernetes-validations:
                        - message: backup.snapshots.keep must be 1 to 100
                          rule: self >= 1 && self <= 100
                      schedule:
                        description: |-
                          When, as cron has it, in UTC: minute, hour, day of the month, month, day of the week, such as 0 3 * * *. The first one is
                          made at once, and one that was missed as soon as it can be.
                        maxLength: 64
                        type: string
                        x-kubernetes-validations:
                        - message: backup.snapshots.schedule must be minute, hour, day of the month, month and day of the week as cron has them, in UTC, such as 0 3 * * *
                          rule: self.matches('^([*](/[1-9][0-9]?)?|[0-5]?[0-9](-[0-5]?[0-9](/[1-9][0-9]?)?)?)(,([*](/[1-9][0-9]?)?|[0-5]?[0-9](-[0-5]?[0-9](/[1-9][0-9]?)?)?))* ([*](/[1-9][0-9]?)?|([01]?[0-9]|2[0-3])(-([01]?[0-9]|2[0-3])(/[1-9][0-9]?)?)?)(,([*](/[1-9][0-9]?)?|([01]?[0-9]|2[0-3])(-([01]?[0-9]|2[0-3])(/[1-9][0-9]?)?)?))* ([*](/[1-9][0-9]?)?|(0?[1-9]|[12][0-9]|3[01])(-(0?[1-9]|[12][0-9]|3[01])(/[1-9][0-9]?)?)?)(,([*](/[1-9][0-9]?)?|(0?[1-9]|[12][0-9]|3[01])(-(0?[1-9]|[12][0-9]|3[01])(/[1-9][0-9]?)?)?))* ([*](/[1-9][0-9]?)?|(0?[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(-(0?[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(/[1-9][0-9]?)?)?)(,([*](/[1-9][0-9]?)?|(0?[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(-(0?[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(/[1-9][0-9]?)?)?))* ([*](/[1-9][0-9]?)?|([0-7]|sun|mon|tue|wed|thu|fri|sat)(-([0-7]|sun|mon|tue|wed|thu|fri|sat)(/[1-9][0-9]?)?)?)(,([*](/[1-9][0-9]?)?|([0-7]|sun|mon|tue|wed|thu|fri|sat)(-([0-7]|sun|mon|tue|wed|thu|fri|sat)(/[1-9][0-9]?)?)?))*$')
                    required:
                    - schedule
                    type: object
                  store:
                    description: Where a copy of the history is kept.
                    nullable: true
                    properties:
                      s3:
                        description: A bucket of Amazon S3, or of anything that speaks like it.
                        properties:
                          bucket:
                            description: Its name.
                            maxLength: 63
                            type: string
                            x-kubernetes-validations:
                            - message: s3.bucket must be 3 to 63 lower-case letters, digits, - or ., and begin and end with a letter or digit
                              rule: self.matches('^[a-z0-9][-.a-z0-9]{1,61}[a-z0-9]$')
                          endpoint:
                            description: An address such as https://minio.example:9000; without one it is Amazon's.
                            maxLength: 512
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: s3.endpoint must begin with https:// or http://
                              rule: self.matches('^https?://.')
                          prefix:
                            description: What the names of all objects begin with; behind it comes the cluster's name.
                            maxLength: 512
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: s3.prefix must be letters, digits, -, _, . and /
                              rule: self.matches('^[-A-Za-z0-9_./]*$')
                          region:
                            description: Its region; us-east-1 if nothing is said.
                            nullable: true
                            type: string
                          secretName:
                            description: |-
                              A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and with ca.crt if the store's certificate is of an authority of
                              your own. The playground has the keys from its environment, or from a file.
                            nullable: true
                            type: string
                        required:
                        - bucket
                        type: object
                    required:
                    - s3
                    type: object
                  volumeSnapshots:
                    description: |-
                      Each snapshot is kept by the volumes' storage, too, as a VolumeSnapshot. It goes with the snapshot, and stays when the volume
                      of the history is lost.
                    nullable: true
                    properties:
                      className:
                        description: Name of a VolumeSnapshotClass; the storage's usual one where absent.
                        maxLength: 253
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: backup.volumeSnapshots.className must be 1 to 253 lower-case letters, digits, - or ., and begin and end with a letter or digit
                          rule: self.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')
                    type: object
                type: object
                x-kubernetes-validations:
                - message: backup must have a store, snapshots or volumeSnapshots
                  rule: has(self.store) || has(self.snapshots) || has(self.volumeSnapshots)
              bootstrap:
                description: |-
                  What a new cluster begins with; an empty volume where absent. Cannot change. Events do not run in one that begins with rows
                  of another, unless parameters.event_scheduler says ON.
                nullable: true
                properties:
                  pointInTime:
                    description: |-
                      The rows of another cluster of this namespace as they were at a moment. That one needs a backtrackWindow. Number of storage
                      nodes, mode and instances may differ.
                    nullable: true
                    properties:
                      cluster:
                        default: ''
                        description: Its name.
                        maxLength: 40
                        type: string
                      time:
                        description: |-
                          The moment, in UTC, such as 2026-12-24T08:30:00Z. Absent: when this resource was created; the operator writes here which
                          moment that is.
                        maxLength: 30
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: the time in bootstrap must be one in UTC, such as 2026-12-24T08:30:00Z
                          rule: self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]{1,9})?Z$')
                    type: object
                    x-kubernetes-validations:
                    - message: the cluster in bootstrap must be the name of one of the same namespace
                      rule: self.cluster.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
                    - message: 'bootstrap cannot change: create another cluster, which begins from another moment'
                      rule: self.cluster == oldSelf.cluster && (!has(oldSelf.time) || (has(self.time) && self.time == oldSelf.time))
                  snapshot:
                    description: A snapshot of another cluster of this namespace. Number of storage nodes, mode and instances may differ.
                    nullable: true
                    properties:
                      cluster:
                        description: The cluster's name.
                        maxLength: 40
                        type: string
                      name:
                        description: The snapshot's.
                        maxLength: 63
                        type: string
                        x-kubernetes-validations:
                        - message: a snapshot's name must be 1 to 63 letters, digits, -, . or _, and begin with a letter or digit
                          rule: self.matches('^[A-Za-z0-9][-A-Za-z0-9._]{0,62}$')
                      time:
                        description: |-
                          The moment that it is of. Nobody needs to say it: the operator writes it here, so that another snapshot of that name is not
                          taken for this one.
                        maxLength: 30
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: the time in bootstrap must be one in UTC, such as 2026-12-24T08:30:00Z
                          rule: self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]{1,9})?Z$')
                    required:
                    - cluster
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: the cluster in bootstrap must be the name of one of the same namespace
                      rule: self.cluster.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
                    - message: 'bootstrap cannot change: create another cluster, which begins from another moment'
                      rule: self.cluster == oldSelf.cluster && self.name == oldSelf.name && (!has(oldSelf.time) || (has(self.time) && self.time == oldSelf.time))
                  store:
                    description: 'What a store has of a cluster: one that has lost its disks, or that ran elsewhere.'
                    nullable: true
                    properties:
                      cluster:
                        description: The name that it had there; that of the new one where absent.
                        maxLength: 40
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: bootstrap.store.cluster must be the name that a cluster had when it wrote there
                          rule: self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
                      s3:
                        description: Where the store is; the place that backup names where absent.
                        nullable: true
                        properties:
                          bucket:
                            description: Its name.
                            maxLength: 63
                            type: string
                            x-kubernetes-validations:
                            - message: s3.bucket must be 3 to 63 lower-case letters, digits, - or ., and begin and end with a letter or digit
                              rule: self.matches('^[a-z0-9][-.a-z0-9]{1,61}[a-z0-9]$')
                          endpoint:
                            description: An address such as https://minio.example:9000; without one it is Amazon's.
                            maxLength: 512
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: s3.endpoint must begin with https:// or http://
                              rule: self.matches('^https?://.')
                          prefix:
                            description: What the names of all objects begin with; behind it comes the cluster's name.
                            maxLength: 512
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: s3.prefix must be letters, digits, -, _, . and /
                              rule: self.matches('^[-A-Za-z0-9_./]*$')
                          region:
                            description: Its region; us-east-1 if nothing is said.
                            maxLength: 64
                            nullable: true
                            type: string
                          secretName:
                            description: |-
                              A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and with ca.crt if the store's certificate is of an authority of
                              your own. The playground has the keys from its environment, or from a file.
                            maxLength: 253
                            nullable: true
                            type: string
                        required:
                        - bucket
                        type: object
                      snapshot:
                        description: A snapshot that the store has, in the place of a time.
                        maxLength: 63
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: a snapshot's name must be 1 to 63 letters, digits, -, . or _, and begin with a letter or digit
                          rule: self.matches('^[A-Za-z0-9][-A-Za-z0-9._]{0,62}$')
                      time:
                        description: The moment, in UTC, such as 2026-12-24T08:30:00Z; the last one that is there where absent.
                        maxLength: 30
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: the time in bootstrap must be one in UTC, such as 2026-12-24T08:30:00Z
                          rule: self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]{1,9})?Z$')
                      volume:
                        description: Which volume, where two clusters of one name have used the store.
                        maxLength: 16
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: bootstrap.store.volume must be 16 hexadecimal digits
                          rule: self.matches('^[0-9a-f]{16}$')
                    type: object
                    x-kubernetes-validations:
                    - message: 'bootstrap cannot change: create another cluster, which begins from another moment'
                      rule: self == oldSelf
                    - message: bootstrap.store must have a time or a snapshot, not both
                      rule: '!has(self.time) || !has(self.snapshot)'
                  volumeSnapshot:
                    description: |-
                      A VolumeSnapshot of this namespace, which a cluster has kept by backup.volumeSnapshots. Number of storage nodes, mode and
                      instances may differ.
                    maxLength: 253
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: bootstrap.volumeSnapshot must be 1 to 253 lower-case letters, digits, - or ., and begin and end with a letter or digit
                      rule: self.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')
                    - message: 'bootstrap cannot change: create another cluster, which begins from another moment'
                      rule: self == oldSelf
                type: object
                x-kubernetes-validations:
                - message: bootstrap must have a pointInTime, a snapshot, a store or a volumeSnapshot
                  rule: '[has(self.pointInTime), has(self.snapshot), has(self.store), has(self.volumeSnapshot)].exists_one(given, given)'
                - message: 'bootstrap cannot change: create another cluster, which begins from another moment'
                  rule: has(self.store) == has(oldSelf.store) && has(self.snapshot) == has(oldSelf.snapshot) && has(self.volumeSnapshot) == has(oldSelf.volumeSnapshot)
              credentials:
                default:
                  secretName: null
                description: The administrator's user name and password.
                properties:
                  secretName:
                    description: |-
                      Name of the Secret, with the keys username and password; made with a random password where there
                      is none. Default: the cluster's name and "-admin".
                    maxLength: 253
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: credentials.secretName must be 1 to 253 lower-case letters, digits, - or ., and begin and end with a letter or digit
                      rule: self.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')
                type: object
              database:
                default: app
                description: The database that is created at first start. Cannot change.
                maxLength: 256
                type: string
                x-kubernetes-validations:
                - message: database must be 1 to 64 letters, digits or _, and none of mysql, information_schema, performance_schema and sys
                  rule: self.matches('^[A-Za-z0-9_]{1,64}$') && !(self.lowerAscii() in ['mysql', 'information_schema', 'performance_schema', 'sys'])
                - message: 'database cannot change: create further databases with CREATE DATABASE'
                  rule: self == oldSelf
              deletionProtection:
                default: false
                description: |-
                  The resource cannot be deleted until this is false. Needs Kubernetes 1.30; the condition DeletionProtected says whether
                  it is in force.
                type: boolean
              endpoints:
                additionalProperties:
                  description: An endpoint that leads to some of the instances, to those of them that serve.
                  properties:
                    except:
                      description: It leads to all instances but these, in the place of instances.
                      items:
                        maxLength: 43
                        type: string
                      maxItems: 16
                      nullable: true
                      type: array
                    instances:
                      description: The instances that it leads to, such as shop-2; all where absent.
                      items:
                        maxLength: 43
                        type: string
                      maxItems: 16
                      nullable: true
                      type: array
                    onlyReaders:
                      description: It never leads to the writer. Single-master mode only.
                      type: boolean
                  type: object
                  x-kubernetes-validations:
                  - message: an endpoint must have instances or except, not both
                    rule: '!has(self.instances) || !has(self.except)'
                description: 'Endpoints that lead to some of the instances, by their names: the endpoint reports of shop is the Service shop-custom-reports.'
                maxProperties: 20
                type: object
                x-kubernetes-validations:
                - message: endpoints must be named with lower-case letters, digits or -, beginning with a letter and ending with a letter or digit
                  rule: self.all(name, name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$'))
              hibernated:
                default: false
                description: 'Nothing runs, and the volumes stay: with false again all comes back.'
                type: boolean
              image:
                description: |-
                  Image of the pods. The operator sets it where it is absent: its own for a new cluster, that of the pods for one
                  that is there. A change upgrades the cluster: its pods are replaced one after another, the writer's last.
                maxLength: 512
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: image must name an image, such as ghcr.io/borealis-db/borealis:0.1.0, without spaces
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
                description: What the instances' pods get besides what the operator gives them.
                properties:
                  affinity:
                    description: Which machines and which neighbours the pods want, or avoid.
                    nullable: true
                    properties:
                      nodeAffinity:
                        description: Machines, by their labels.
                        nullable: true
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The more weight, the better.
                            items:
                              description: Machines, and how much they are preferred.
                              properties:
                                preference:
                                  description: Which machines.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: By labels.
                                      items:
                                        description: What a label or field must be.
                                        properties:
                                          key:
                                            description: Its name.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: What it is compared with.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                    matchFields:
                                      description: By fields, such as metadata.name.
                                      items:
                                        description: What a label or field must be.
                                        properties:
                                          key:
                                            description: Its name.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: What it is compared with.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                  type: object
                                weight:
                                  description: 1 to 100.
                                  format: int32
                                  nullable: true
                                  type: integer
                              type: object
                            nullable: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: Others are out of the question.
                            nullable: true
                            properties:
                              nodeSelectorTerms:
                                description: The terms.
                                items:
                                  description: Machines that everything in it fits.
                                  properties:
                                    matchExpressions:
                                      description: By labels.
                                      items:
                                        description: What a label or field must be.
                                        properties:
                                          key:
                                            description: Its name.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: What it is compared with.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                    matchFields:
                                      description: By fields, such as metadata.name.
                                      items:
                                        description: What a label or field must be.
                                        properties:
                                          key:
                                            description: Its name.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: What it is compared with.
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
                        description: Neighbours that they want.
                        nullable: true
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The more weight, the better.
                            items:
                              description: Neighbours, and how much they count.
                              properties:
                                podAffinityTerm:
                                  description: Which neighbours.
                                  nullable: true
                                  properties:
                                    labelSelector:
                                      description: Which pods.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: What labels must be.
                                          items:
                                            description: What a label or field must be.
                                            properties:
                                              key:
                                                description: Its name.
                                                nullable: true
                                                type: string
                                              operator:
                                                description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                                nullable: true
                                                type: string
                                              values:
                                                description: What it is compared with.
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
                                          description: Labels that they have.
                                          nullable: true
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: Only pods whose labels of these names have the same values.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    mismatchLabelKeys:
                                      description: Only pods whose labels of these names have other values.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    namespaceSelector:
                                      description: The same, by the namespaces' labels.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: What labels must be.
                                          items:
                                            description: What a label or field must be.
                                            properties:
                                              key:
                                                description: Its name.
                                                nullable: true
                                                type: string
                                              operator:
                                                description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                                nullable: true
                                                type: string
                                              values:
                                                description: What it is compared with.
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
                                          description: Labels that they have.
                                          nullable: true
                                          type: object
                                      type: object
                                    namespaces:
                                      description: Namespaces of these pods; that of the cluster where absent.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    topologyKey:
                                      description: 'Label of machines: those with the same value are one place.'
                                      nullable: true
                                      type: string
                                  type: object
                                weight:
                                  description: 1 to 100.
                                  format: int32
                                  nullable: true
                                  type: integer
                              type: object
                            nullable: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: No place without all of them, or with any that is avoided.
                            items:
                              description: Pods, and how near they are.
                              properties:
                                labelSelector:
                                  description: Which pods.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: What labels must be.
                                      items:
                                        description: What a label or field must be.
                                        properties:
                                          key:
                                            description: Its name.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: What it is compared with.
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
                                      description: Labels that they have.
                                      nullable: true
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: Only pods whose labels of these names have the same values.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                mismatchLabelKeys:
                                  description: Only pods whose labels of these names have other values.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                namespaceSelector:
                                  description: The same, by the namespaces' labels.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: What labels must be.
                                      items:
                                        description: What a label or field must be.
                                        properties:
                                          key:
                                            description: Its name.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: What it is compared with.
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
                                      description: Labels that they have.
                                      nullable: true
                                      type: object
                                  type: object
                                namespaces:
                                  description: Namespaces of these pods; that of the cluster where absent.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                topologyKey:
                                  description: 'Label of machines: those with the same value are one place.'
                                  nullable: true
                                  type: string
                              type: object
                            nullable: true
                            type: array
                        type: object
                      podAntiAffinity:
                        description: Neighbours that they avoid.
                        nullable: true
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The more weight, the better.
                            items:
                              description: Neighbours, and how much they count.
                              properties:
                                podAffinityTerm:
                                  description: Which neighbours.
                                  nullable: true
                                  properties:
                                    labelSelector:
                                      description: Which pods.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: What labels must be.
                                          items:
                                            description: What a label or field must be.
                                            properties:
                                              key:
                                                description: Its name.
                                                nullable: true
                                                type: string
                                              operator:
                                                description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                                nullable: true
                                                type: string
                                              values:
                                                description: What it is compared with.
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
                                          description: Labels that they have.
                                          nullable: true
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: Only pods whose labels of these names have the same values.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    mismatchLabelKeys:
                                      description: Only pods whose labels of these names have other values.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    namespaceSelector:
                                      description: The same, by the namespaces' labels.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: What labels must be.
                                          items:
                                            description: What a label or field must be.
                                            properties:
                                              key:
                                                description: Its name.
                                                nullable: true
                                                type: string
                                              operator:
                                                description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                                nullable: true
                                                type: string
                                              values:
                                                description: What it is compared with.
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
                                          description: Labels that they have.
                                          nullable: true
                                          type: object
                                      type: object
                                    namespaces:
                                      description: Namespaces of these pods; that of the cluster where absent.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    topologyKey:
                                      description: 'Label of machines: those with the same value are one place.'
                                      nullable: true
                                      type: string
                                  type: object
                                weight:
                                  description: 1 to 100.
                                  format: int32
                                  nullable: true
                                  type: integer
                              type: object
                            nullable: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: No place without all of them, or with any that is avoided.
                            items:
                              description: Pods, and how near they are.
                              properties:
                                labelSelector:
                                  description: Which pods.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: What labels must be.
                                      items:
                                        description: What a label or field must be.
                                        properties:
                                          key:
                                            description: Its name.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: What it is compared with.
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
                                      description: Labels that they have.
                                      nullable: true
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: Only pods whose labels of these names have the same values.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                mismatchLabelKeys:
                                  description: Only pods whose labels of these names have other values.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                namespaceSelector:
                                  description: The same, by the namespaces' labels.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: What labels must be.
                                      items:
                                        description: What a label or field must be.
                                        properties:
                                          key:
                                            description: Its name.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: What it is compared with.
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
                                      description: Labels that they have.
                                      nullable: true
                                      type: object
                                  type: object
                                namespaces:
                                  description: Namespaces of these pods; that of the cluster where absent.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                topologyKey:
                                  description: 'Label of machines: those with the same value are one place.'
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
                    description: Further annotations.
                    type: object
                  imagePullSecrets:
                    description: Secrets with which the image is pulled.
                    items:
                      description: An object of the same namespace.
                      properties:
                        name:
                          description: Its name.
                          nullable: true
                          type: string
                      type: object
                    type: array
                  labels:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Further labels.
                    type: object
                  nodeSelector:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Labels that a Kubernetes node must have to run the pods.
                    type: object
                  priorityClassName:
                    description: Class by which the pods go before others, or give way, where there is little room.
                    nullable: true
                    type: string
                  resources:
                    default:
                      limits: {}
                      requests: {}
                    description: Resources of the container; small requests where empty.
                    properties:
                      limits:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        default: {}
                        description: What it may use, by resource.
                        type: object
                      requests:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        default: {}
                        description: 'What is set aside for it, by resource: cpu, memory.'
                        type: object
                    type: object
                  serviceAccountName:
                    description: Service account of the pods; they get no token of it.
                    nullable: true
                    type: string
                  tolerations:
                    default: []
                    description: Taints that the pods tolerate.
                    items:
                      description: A taint that pods tolerate; fields as in Kubernetes.
                      properties:
                        effect:
                          description: 'NoSchedule, PreferNoSchedule or NoExecute; absent: every effect.'
                          nullable: true
                          type: string
                        key:
                          description: 'The taint''s key; absent: every key.'
                          nullable: true
                          type: string
                        operator:
                          description: Exists or Equal.
                          nullable: true
                          type: string
                        tolerationSeconds:
                          description: How long a pod stays on a node that got the taint NoExecute.
                          format: int64
                          nullable: true
                          type: integer
                        value:
                          description: The taint's value.
                          nullable: true
                          type: string
                      type: object
                    type: array
                  topologySpreadConstraints:
                    description: |-
                      How evenly the pods are spread. Each replaces what the operator gives for its topologyKey: zones and machines, as
                      evenly as can be had.
                    items:
                      description: How evenly pods are spread over places.
                      properties:
                        labelSelector:
                          description: Which pods are counted; the instances, or the storage nodes, of this cluster where absent.
                          nullable: true
                          properties:
                            matchExpressions:
                              description: What labels must be.
                              items:
                                description: What a label or field must be.
                                properties:
                                  key:
                                    description: Its name.
                                    nullable: true
                                    type: string
                                  operator:
                                    description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                    nullable: true
                                    type: string
                                  values:
                                    description: What it is compared with.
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
                              description: Labels that they have.
                              nullable: true
                              type: object
                          type: object
                        matchLabelKeys:
                          description: Only pods whose labels of these names have the same values.
                          items:
                            type: string
                          nullable: true
                          type: array
                        maxSkew:
                          description: By how many pods two places may differ.
                          format: int32
                          nullable: true
                          type: integer
                        minDomains:
                          description: Fewer places than that count as none that is full.
                          format: int32
                          nullable: true
                          type: integer
                        nodeAffinityPolicy:
                          description: 'Honor or Ignore: whether machines that the pods cannot run on count.'
                          nullable: true
                          type: string
                        nodeTaintsPolicy:
                          description: 'Honor or Ignore: whether machines whose taints the pods do not tolerate count.'
                          nullable: true
                          type: string
                        topologyKey:
                          description: 'Label of machines: those with the same value are one place.'
                          nullable: true
                          type: string
                        whenUnsatisfiable:
                          description: DoNotSchedule or ScheduleAnyway.
                          nullable: true
                          type: string
                      type: object
                    type: array
                type: object
              instances:
                default: 3
                description: 'Number of instances, 1 to 16: one writer and replicas, or in multi-master mode that many writers.'
                format: int32
                type: integer
                x-kubernetes-validations:
                - message: instances must be 1 to 16
                  rule: self >= 1 && self <= 16
              maintenance:
                default:
                  autoUpgrade: false
                description: When the operator may upgrade the cluster by itself.
                properties:
                  autoUpgrade:
                    default: false
                    description: Whether the operator sets its own image in that window.
                    type: boolean
                  window:
                    description: The weekly window in which an upgrade may begin, in UTC, such as sun:03:00-sun:04:00.
                    maxLength: 19
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: maintenance.window must be two times of the week in UTC, such as sun:03:00-sun:04:00
                      rule: self.matches('^(mon|tue|wed|thu|fri|sat|sun):([01][0-9]|2[0-3]):[0-5][0-9]-(mon|tue|wed|thu|fri|sat|sun):([01][0-9]|2[0-3]):[0-5][0-9]$')
                type: object
                x-kubernetes-validations:
                - message: maintenance.autoUpgrade needs a maintenance.window
                  rule: '!self.autoUpgrade || has(self.window)'
              mode:
                default: SingleMaster
                description: |-
                  SingleMaster: one instance writes, the others are replicas and take over when it fails.
                  MultiMaster: every instance reads and writes; applications connect to instances by name.
                  Cannot change.
                enum:
                - SingleMaster
                - MultiMaster
                type: string
                x-kubernetes-validations:
                - message: 'mode cannot change: create a cluster of the other mode and copy the data into it'
                  rule: self == oldSelf
              parameters:
                additionalProperties:
                  x-kubernetes-int-or-string: true
                default: {}
                description: Server variables of every instance, such as max_connections.
                maxProperties: 128
                type: object
                x-kubernetes-validations:
                - message: 'parameters must be named like server variables: 1 to 64 lower-case letters, digits or _, beginning with a letter'
                  rule: self.all(name, name.matches('^[a-z][a-z0-9_]{0,63}$'))
              promotionTiers:
                additionalProperties:
                  format: int32
                  type: integer
                default: {}
                description: Promotion tier by instance name, 0 (first) to 15; 1 for instances not named. Single-master mode only.
                maxProperties: 16
                type: object
                x-kubernetes-validations:
                - message: promotion tiers must be 0 (first) to 15
                  rule: self.all(name, self[name] >= 0 && self[name] <= 15)
              realism:
                description: 'Manners of Aurora''s that applications have to live with: off unless they are asked for.'
                nullable: true
                properties:
                  instanceClass:
                    description: The class of Aurora's whose limit of connections each instance has, such as db.t4g.medium.
                    maxLength: 64
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: realism.instanceClass must be a class of Aurora MySQL's, such as db.t4g.medium or db.r6g.large
                      rule: self.matches('^db[.](t[0-9][a-z]*[.](small|medium|large)|r[0-9][a-z]*[.](|2|4|8|12|16|24)xlarge|r[0-9][a-z]*[.]large|x[0-9][a-z]*[.](|2|4|8|12|16)xlarge|x[0-9][a-z]*[.]large)$')
                  maxFailoverSeconds:
                    description: The same, at most. 0 to 600.
                    format: int32
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: realism.minFailoverSeconds and maxFailoverSeconds must be 0 to 600
                      rule: self >= 0 && self <= 600
                  minFailoverSeconds:
                    description: For how many seconds nobody writes in a failover, at least. 0 to 600.
                    format: int32
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: realism.minFailoverSeconds and maxFailoverSeconds must be 0 to 600
                      rule: self >= 0 && self <= 600
                  preset:
                    description: Values that belong together.
                    enum:
                    - Aurora
                    nullable: true
                    type: string
                  replicaLagMilliseconds:
                    description: How many milliseconds replicas are behind the writer. 0 to 10000.
                    format: int32
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: realism.replicaLagMilliseconds must be 0 to 10000
                      rule: self >= 0 && self <= 10000
                  staleEndpointSeconds:
                    description: |-
                      For how many seconds after a failover the cluster endpoint goes on leading to the old writer, as a name does that has
                      been looked up before. 0 to 600.
                    format: int32
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: realism.staleEndpointSeconds must be 0 to 600
                      rule: self >= 0 && self <= 600
                type: object
              service:
                default:
                  annotations: {}
                  type: ClusterIP
                description: The Services of the endpoints.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Annotations that they get.
                    type: object
                  type:
                    default: ClusterIP
                    description: Their type.
                    enum:
                    - ClusterIP
                    - NodePort
                    - LoadBalancer
                    type: string
                type: object
              storage:
                default:
                  nodes: 6
                  size: 10Gi
                  storageClassName: null
                description: The volume.
                properties:
                  archiveSize:
                    description: |-
                      Size of the volume with the history that backtrackWindow or backup asks for; twice `size` where absent. Cannot change while
                      there is one of them.
                    maxLength: 64
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: storage.archiveSize must be a whole number with one of Ki, Mi, Gi, Ti, k, M, G or T, such as 20Gi
                      rule: self.matches('^[1-9][0-9]{0,8}([KMGT]i|[kMGT])$')
                  nodes:
                    default: 6
                    description: |-
                      Number of storage nodes: 6 (a commit needs 4; a zone may be lost) or 3 (a commit needs 2).
                      Cannot change.
                    format: int32
                    type: integer
                    x-kubernetes-validations:
                    - message: storage.nodes must be 3 or 6
                      rule: self == 3 || self == 6
                    - message: storage.nodes cannot change
                      rule: self == oldSelf
                  size:
                    default: 10Gi
                    description: Size of each storage node's volume, such as 10Gi. A larger one is taken where the storage class lets volumes grow.
                    maxLength: 64
                    type: string
                    x-kubernetes-validations:
                    - message: storage.size must be a whole number with one of Ki, Mi, Gi, Ti, k, M, G or T, such as 10Gi
                      rule: self.matches('^[1-9][0-9]{0,8}([KMGT]i|[kMGT])$')
                  storageClassName:
                    description: Storage class of the volumes; the cluster's default class where absent. Cannot change.
                    maxLength: 253
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: storage.storageClassName cannot change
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
                description: What the storage nodes' pods get besides what the operator gives them.
                properties:
                  affinity:
                    description: Which machines and which neighbours the pods want, or avoid.
                    nullable: true
                    properties:
                      nodeAffinity:
                        description: Machines, by their labels.
                        nullable: true
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The more weight, the better.
                            items:
                              description: Machines, and how much they are preferred.
                              properties:
                                preference:
                                  description: Which machines.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: By labels.
                                      items:
                                        description: What a label or field must be.
                                        properties:
                                          key:
                                            description: Its name.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: What it is compared with.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                    matchFields:
                                      description: By fields, such as metadata.name.
                                      items:
                                        description: What a label or field must be.
                                        properties:
                                          key:
                                            description: Its name.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: What it is compared with.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                  type: object
                                weight:
                                  description: 1 to 100.
                                  format: int32
                                  nullable: true
                                  type: integer
                              type: object
                            nullable: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: Others are out of the question.
                            nullable: true
                            properties:
                              nodeSelectorTerms:
                                description: The terms.
                                items:
                                  description: Machines that everything in it fits.
                                  properties:
                                    matchExpressions:
                                      description: By labels.
                                      items:
                                        description: What a label or field must be.
                                        properties:
                                          key:
                                            description: Its name.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: What it is compared with.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                        type: object
                                      nullable: true
                                      type: array
                                    matchFields:
                                      description: By fields, such as metadata.name.
                                      items:
                                        description: What a label or field must be.
                                        properties:
                                          key:
                                            description: Its name.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: What it is compared with.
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
                        description: Neighbours that they want.
                        nullable: true
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The more weight, the better.
                            items:
                              description: Neighbours, and how much they count.
                              properties:
                                podAffinityTerm:
                                  description: Which neighbours.
                                  nullable: true
                                  properties:
                                    labelSelector:
                                      description: Which pods.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: What labels must be.
                                          items:
                                            description: What a label or field must be.
                                            properties:
                                              key:
                                                description: Its name.
                                                nullable: true
                                                type: string
                                              operator:
                                                description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                                nullable: true
                                                type: string
                                              values:
                                                description: What it is compared with.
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
                                          description: Labels that they have.
                                          nullable: true
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: Only pods whose labels of these names have the same values.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    mismatchLabelKeys:
                                      description: Only pods whose labels of these names have other values.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    namespaceSelector:
                                      description: The same, by the namespaces' labels.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: What labels must be.
                                          items:
                                            description: What a label or field must be.
                                            properties:
                                              key:
                                                description: Its name.
                                                nullable: true
                                                type: string
                                              operator:
                                                description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                                nullable: true
                                                type: string
                                              values:
                                                description: What it is compared with.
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
                                          description: Labels that they have.
                                          nullable: true
                                          type: object
                                      type: object
                                    namespaces:
                                      description: Namespaces of these pods; that of the cluster where absent.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    topologyKey:
                                      description: 'Label of machines: those with the same value are one place.'
                                      nullable: true
                                      type: string
                                  type: object
                                weight:
                                  description: 1 to 100.
                                  format: int32
                                  nullable: true
                                  type: integer
                              type: object
                            nullable: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: No place without all of them, or with any that is avoided.
                            items:
                              description: Pods, and how near they are.
                              properties:
                                labelSelector:
                                  description: Which pods.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: What labels must be.
                                      items:
                                        description: What a label or field must be.
                                        properties:
                                          key:
                                            description: Its name.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: What it is compared with.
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
                                      description: Labels that they have.
                                      nullable: true
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: Only pods whose labels of these names have the same values.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                mismatchLabelKeys:
                                  description: Only pods whose labels of these names have other values.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                namespaceSelector:
                                  description: The same, by the namespaces' labels.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: What labels must be.
                                      items:
                                        description: What a label or field must be.
                                        properties:
                                          key:
                                            description: Its name.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: What it is compared with.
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
                                      description: Labels that they have.
                                      nullable: true
                                      type: object
                                  type: object
                                namespaces:
                                  description: Namespaces of these pods; that of the cluster where absent.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                topologyKey:
                                  description: 'Label of machines: those with the same value are one place.'
                                  nullable: true
                                  type: string
                              type: object
                            nullable: true
                            type: array
                        type: object
                      podAntiAffinity:
                        description: Neighbours that they avoid.
                        nullable: true
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The more weight, the better.
                            items:
                              description: Neighbours, and how much they count.
                              properties:
                                podAffinityTerm:
                                  description: Which neighbours.
                                  nullable: true
                                  properties:
                                    labelSelector:
                                      description: Which pods.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: What labels must be.
                                          items:
                                            description: What a label or field must be.
                                            properties:
                                              key:
                                                description: Its name.
                                                nullable: true
                                                type: string
                                              operator:
                                                description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                                nullable: true
                                                type: string
                                              values:
                                                description: What it is compared with.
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
                                          description: Labels that they have.
                                          nullable: true
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: Only pods whose labels of these names have the same values.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    mismatchLabelKeys:
                                      description: Only pods whose labels of these names have other values.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    namespaceSelector:
                                      description: The same, by the namespaces' labels.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: What labels must be.
                                          items:
                                            description: What a label or field must be.
                                            properties:
                                              key:
                                                description: Its name.
                                                nullable: true
                                                type: string
                                              operator:
                                                description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                                nullable: true
                                                type: string
                                              values:
                                                description: What it is compared with.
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
                                          description: Labels that they have.
                                          nullable: true
                                          type: object
                                      type: object
                                    namespaces:
                                      description: Namespaces of these pods; that of the cluster where absent.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                    topologyKey:
                                      description: 'Label of machines: those with the same value are one place.'
                                      nullable: true
                                      type: string
                                  type: object
                                weight:
                                  description: 1 to 100.
                                  format: int32
                                  nullable: true
                                  type: integer
                              type: object
                            nullable: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: No place without all of them, or with any that is avoided.
                            items:
                              description: Pods, and how near they are.
                              properties:
                                labelSelector:
                                  description: Which pods.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: What labels must be.
                                      items:
                                        description: What a label or field must be.
                                        properties:
                                          key:
                                            description: Its name.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: What it is compared with.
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
                                      description: Labels that they have.
                                      nullable: true
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: Only pods whose labels of these names have the same values.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                mismatchLabelKeys:
                                  description: Only pods whose labels of these names have other values.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                namespaceSelector:
                                  description: The same, by the namespaces' labels.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: What labels must be.
                                      items:
                                        description: What a label or field must be.
                                        properties:
                                          key:
                                            description: Its name.
                                            nullable: true
                                            type: string
                                          operator:
                                            description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                            nullable: true
                                            type: string
                                          values:
                                            description: What it is compared with.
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
                                      description: Labels that they have.
                                      nullable: true
                                      type: object
                                  type: object
                                namespaces:
                                  description: Namespaces of these pods; that of the cluster where absent.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                topologyKey:
                                  description: 'Label of machines: those with the same value are one place.'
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
                    description: Further annotations.
                    type: object
                  imagePullSecrets:
                    description: Secrets with which the image is pulled.
                    items:
                      description: An object of the same namespace.
                      properties:
                        name:
                          description: Its name.
                          nullable: true
                          type: string
                      type: object
                    type: array
                  labels:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Further labels.
                    type: object
                  nodeSelector:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Labels that a Kubernetes node must have to run the pods.
                    type: object
                  priorityClassName:
                    description: Class by which the pods go before others, or give way, where there is little room.
                    nullable: true
                    type: string
                  resources:
                    default:
                      limits: {}
                      requests: {}
                    description: Resources of the container; small requests where empty.
                    properties:
                      limits:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        default: {}
                        description: What it may use, by resource.
                        type: object
                      requests:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        default: {}
                        description: 'What is set aside for it, by resource: cpu, memory.'
                        type: object
                    type: object
                  serviceAccountName:
                    description: Service account of the pods; they get no token of it.
                    nullable: true
                    type: string
                  tolerations:
                    default: []
                    description: Taints that the pods tolerate.
                    items:
                      description: A taint that pods tolerate; fields as in Kubernetes.
                      properties:
                        effect:
                          description: 'NoSchedule, PreferNoSchedule or NoExecute; absent: every effect.'
                          nullable: true
                          type: string
                        key:
                          description: 'The taint''s key; absent: every key.'
                          nullable: true
                          type: string
                        operator:
                          description: Exists or Equal.
                          nullable: true
                          type: string
                        tolerationSeconds:
                          description: How long a pod stays on a node that got the taint NoExecute.
                          format: int64
                          nullable: true
                          type: integer
                        value:
                          description: The taint's value.
                          nullable: true
                          type: string
                      type: object
                    type: array
                  topologySpreadConstraints:
                    description: |-
                      How evenly the pods are spread. Each replaces what the operator gives for its topologyKey: zones and machines, as
                      evenly as can be had.
                    items:
                      description: How evenly pods are spread over places.
                      properties:
                        labelSelector:
                          description: Which pods are counted; the instances, or the storage nodes, of this cluster where absent.
                          nullable: true
                          properties:
                            matchExpressions:
                              description: What labels must be.
                              items:
                                description: What a label or field must be.
                                properties:
                                  key:
                                    description: Its name.
                                    nullable: true
                                    type: string
                                  operator:
                                    description: In, NotIn, Exists or DoesNotExist; for machines also Gt and Lt.
                                    nullable: true
                                    type: string
                                  values:
                                    description: What it is compared with.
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
                              description: Labels that they have.
                              nullable: true
                              type: object
                          type: object
                        matchLabelKeys:
                          description: Only pods whose labels of these names have the same values.
                          items:
                            type: string
                          nullable: true
                          type: array
                        maxSkew:
                          description: By how many pods two places may differ.
                          format: int32
                          nullable: true
                          type: integer
                        minDomains:
                          description: Fewer places than that count as none that is full.
                          format: int32
                          nullable: true
                          type: integer
                        nodeAffinityPolicy:
                          description: 'Honor or Ignore: whether machines that the pods cannot run on count.'
                          nullable: true
                          type: string
                        nodeTaintsPolicy:
                          description: 'Honor or Ignore: whether machines whose taints the pods do not tolerate count.'
                          nullable: true
                          type: string
                        topologyKey:
                          description: 'Label of machines: those with the same value are one place.'
                          nullable: true
                          type: string
                        whenUnsatisfiable:
                          description: DoNotSchedule or ScheduleAnyway.
                          nullable: true
                          type: string
                      type: object
                    type: array
                type: object
              tls:
                default:
                  mode: Disabled
                description: Encryption of connections.
                properties:
                  betweenNodes:
                    description: |-
                      Encryption between the pods of the cluster. Required: they encrypt, and show each other certificates that the operator
                      makes and renews. Preferred: they take both kinds of connections. A change is brought about step by step while the cluster
                      runs. Absent: Required for a new cluster, and no change for one that is there; the operator writes here which it is.
                    enum:
                    - Disabled
                    - Preferred
                    - Required
                    nullable: true
                    type: string
                  mode:
                    default: Disabled
                    description: 'Disabled: clients need not encrypt. They may all the same: every instance offers it.'
                    enum:
                    - Disabled
                    type: string
                type: object
            type: object
            x-kubernetes-validations:
            - message: 'promotionTiers are for mode SingleMaster: in mode MultiMaster every instance writes and none is promoted'
              rule: self.mode == 'SingleMaster' || !has(self.promotionTiers) || size(self.promotionTiers) == 0
            - message: 'onlyReaders is for mode SingleMaster: in mode MultiMaster every instance writes'
              rule: self.mode == 'SingleMaster' || !has(self.endpoints) || !self.endpoints.exists(name, has(self.endpoints[name].onlyReaders) && self.endpoints[name].onlyReaders)
            - message: 'storage.archiveSize cannot change while there is a backtrackWindow or a backup: remove that first, and the archive''s volume'
              rule: (!has(self.backup) && (!has(self.backtrackWindow) || self.backtrackWindow == '0')) || (!has(oldSelf.backup) && (!has(oldSelf.backtrackWindow) || oldSelf.backtrackWindow == '0')) || (has(self.storage.archiveSize) == has(oldSelf.storage.archiveSize) && (!has(self.storage.archiveSize) || self.storage.archiveSize == oldSelf.storage.archiveSize))
            - message: 'realism in mode MultiMaster is instanceClass alone: there is no failover, and no replica'
              rule: self.mode == 'SingleMaster' || !has(self.realism) || !(has(self.realism.preset) || has(self.realism.staleEndpointSeconds) || has(self.realism.replicaLagMilliseconds) || has(self.realism.minFailoverSeconds) || has(self.realism.maxFailoverSeconds))
            - message: 'realism in mode MultiMaster is instanceClass alone: there is no failover, and no replica'
              rule: self.mode == 'SingleMaster' || !has(self.parameters) || !self.parameters.exists(name, name in ['borealis_stale_endpoint_seconds', 'borealis_replica_lag_milliseconds', 'borealis_min_failover_seconds', 'borealis_max_failover_seconds'])
            - message: 'bootstrap cannot change: create another cluster, which begins from another moment'
              rule: has(self.bootstrap) == has(oldSelf.bootstrap)
          status:
            description: What the operator last saw of a cluster.
            nullable: true
            properties:
              backup:
                description: From when to when the store can take the cluster back (backup).
                nullable: true
                properties:
                  earliestRestorableTime:
                    description: The first moment there.
                    nullable: true
                    type: string
                  latestRestorableTime:
                    description: The last one, as it was within the last minutes.
                    nullable: true
                    type: string
                type: object
              bootstrapTime:
                description: The moment of which the cluster has the rows that came from a store (bootstrap.store).
                nullable: true
                type: string
              conditions:
                default: []
                description: |-
                  Conditions: Ready, WriterAvailable, StorageQuorum, Progressing, Degraded, Updating, Resizing, DeletionProtected, Backtrack,
                  Bootstrapped, Backup, Snapshots, ParametersIneffective.
                items:
                  description: One condition, as Kubernetes defines them.
                  properties:
                    lastTransitionTime:
                      default: ''
                      description: When the status last changed.
                      type: string
                    message:
                      default: ''
                      description: Why, as a sentence.
                      type: string
                    observedGeneration:
                      default: 0
                      description: The generation of the specification that it is about.
                      format: int64
                      type: integer
                    reason:
                      default: ''
                      description: Why, as one word.
                      type: string
                    status:
                      default: ''
                      description: True, False or Unknown.
                      type: string
                    type:
                      description: Its type.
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
                description: Name of the Secret with the administrator's user name and password.
                type: string
              earliestRestorableTime:
                description: The first moment to which the cluster can go back, or from which another one can begin (backtrackWindow).
                nullable: true
                type: string
              endpoints:
                default:
                  instances: {}
                description: Where applications connect.
                properties:
                  cluster:
                    description: Leads to the writer (single-master mode).
                    nullable: true
                    type: string
                  instances:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Each instance's own, by instance name.
                    type: object
                  reader:
                    description: Leads to the replicas, or to the writer where there are none (single-master mode).
                    nullable: true
                    type: string
                type: object
              epoch:
                description: The writer's epoch; grows with every change of writer (single-master mode).
                format: int64
                nullable: true
                type: integer
              handledAnnotations:
                additionalProperties:
                  items:
                    type: string
                  type: array
                description: For each one-shot annotation, the values from manifests that have been handled. Applying them again does nothing.
                type: object
              incompleteBacktrack:
                description: |-
                  A backtrack that has finished with a quorum, until every storage node votes again. The old disk of a node that
                  missed it is erased when the node returns.
                nullable: true
                properties:
                  moment:
                    default: 0
                    description: The same in milliseconds since 1970.
                    format: int64
                    type: integer
                  since:
                    default: ''
                    description: Since when.
                    type: string
                  stage:
                    default: Preparing
                    description: How far it is.
                    enum:
                    - Preparing
                    - Stopping
                    - Recording
                    - Replacing
                    - Beginning
                    type: string
                  to:
                    default: ''
                    description: The moment, as it was asked for.
                    type: string
                type: object
              instanceCount:
                default: 0
                description: 'Instances that exist: for the scale subresource.'
                format: int32
                type: integer
              instances:
                default: []
                description: Each instance.
                items:
                  description: One instance.
                  properties:
                    lagMillisecondsAtMost:
                      description: 'It lags at most this many milliseconds behind the writer: 10, 100, 1000 and so on.'
                      format: int64
                      nullable: true
                      type: integer
                    name:
                      description: Its name.
                      type: string
                    ready:
                      default: false
                      description: Whether it takes statements.
                      type: boolean
                    role:
                      default: ''
                      description: writer, reader, or unknown while it cannot be reached.
                      type: string
                    state:
                      default: ''
                      description: What it is doing, in its own words; unreachable while it cannot be reached.
                      type: string
                    zone:
                      description: Its zone.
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
                description: The last change of writer (single-master mode).
                nullable: true
                properties:
                  from:
                    description: The writer before.
                    nullable: true
                    type: string
                  milliseconds:
                    description: From the new writer's noticing that the old one was gone to its accepting writes.
                    format: int64
                    nullable: true
                    type: integer
                  reason:
                    default: ''
                    description: 'Why: Resigned, Disconnected, Silent, FirstStart or Unknown.'
                    type: string
                  time:
                    default: ''
                    description: When the operator saw it.
                    type: string
                  to:
                    default: ''
                    description: The writer after.
                    type: string
                type: object
              latestRestorableTime:
                description: The last one, as it was within the last minute.
                nullable: true
                type: string
              observedGeneration:
                default: 0
                description: The generation of the specification that this status is about.
                format: int64
                type: integer
              phase:
                default: ''
                description: Creating, Available, Degraded, FailingOver, QuorumLost, Hibernating, Hibernated, Backtracking or Invalid.
                type: string
              ready:
                default: ''
                description: Ready instances of those asked for, such as 3/3.
                type: string
              requestedBacktrack:
                description: A way back that was asked for by annotation and has not come to its end.
                nullable: true
                properties:
                  moment:
                    default: 0
                    description: The same in milliseconds since 1970.
                    format: int64
                    type: integer
                  since:
                    default: ''
                    description: Since when.
                    type: string
                  stage:
                    default: Preparing
                    description: How far it is.
                    enum:
                    - Preparing
                    - Stopping
                    - Recording
                    - Replacing
                    - Beginning
                    type: string
                  to:
                    default: ''
                    description: The moment, as it was asked for.
                    type: string
                type: object
              requestedFailover:
                description: A failover asked for by annotation and not done yet.
                nullable: true
                properties:
                  deadline:
                    default: ''
                    description: When it is given up.
                    type: string
                  fromEpoch:
                    default: 0
                    description: The epoch from which it shall depart.
                    format: int64
                    type: integer
                  to:
                    default: ''
                    description: 'The instance asked for; empty: by promotion tier.'
                    type: string
                type: object
              selector:
                default: ''
                description: 'Label selector of the instances'' pods: for the scale subresource.'
                type: string
              snapshotMade:
                description: 'The name in the annotation borealis.dev/snapshot, once that snapshot has been made: it is made once.'
                nullable: true
                type: string
              snapshots:
                description: The snapshots that can be gone back to, and from which others can begin, the oldest first.
                items:
                  description: A snapshot.
                  properties:
                    name:
                      default: ''
                      description: Its name.
                      type: string
                    size:
                      default: ''
                      description: What a cluster that begins with it gets, such as 120Mi. Much of it may be files that the history has as well.
                      type: string
                    time:
                      default: ''
                      description: The moment that it is of.
                      type: string
                    volumeSnapshot:
                      description: The VolumeSnapshot that has it, too, once the volumes' storage is done with it (backup.volumeSnapshots).
                      nullable: true
                      type: string
                  type: object
                type: array
              storage:
                default:
                  nodes: []
                  quorum: false
                  ready: ''
                description: The volume.
                properties:
                  nodes:
                    default: []
                    description: Each storage node.
                    items:
                      description: One storage node.
                      properties:
                        name:
                          default: ''
                          description: Its name.
                          type: string
                        voting:
                          default: false
                          description: Whether it votes.
                          type: boolean
                        zone:
                          description: Its zone.
                          nullable: true
                          type: string
                      type: object
                    type: array
                  quorum:
                    default: false
                    description: Whether enough of them vote to commit.
                    type: boolean
                  ready:
                    default: ''
                    description: Storage nodes that vote of those asked for, such as 6/6.
                    type: string
                  size:
                    description: 'Size that their volumes have or were asked for: they cannot become smaller.'
                    maxLength: 64
                    nullable: true
                    type: string
                type: object
              updating:
                description: Pods that are as specified of all, such as 2/9, while the others are being replaced.
                nullable: true
                type: string
              upgradeAvailable:
                description: The image that an upgrade would bring, if the cluster runs another.
                nullable: true
                type: string
              writer:
                description: The instance that writes (single-master mode).
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: AuroraCluster
        type: object
        x-kubernetes-validations:
        - message: metadata.name must be 1 to 40 lower-case letters, digits or -, begin with a letter and end with a letter or digit
          rule: size(self.metadata.name) <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
        - message: 'metadata.name must not end in -storage: the storage nodes of another cluster may have that name'
          rule: '!self.metadata.name.endsWith(''-storage'')'
        - message: 'promotionTiers must name instances: the cluster''s name, - and a number from 0 to 15, such as shop-2'
          rule: '!has(self.spec.promotionTiers) || self.spec.promotionTiers.all(name, name.matches(''-([0-9]|1[0-5])$'') && name.substring(0, name.lastIndexOf(''-'')) == self.metadata.name)'
        - message: an endpoint's name and that of its cluster must have 55 characters together at most
          rule: '!has(self.spec.endpoints) || self.spec.endpoints.all(name, size(name) + size(self.metadata.name) <= 55)'
        - message: 'an endpoint must name instances: the cluster''s name, - and a number from 0 to 15, such as shop-2'
          rule: '!has(self.spec.endpoints) || self.spec.endpoints.all(name, !has(self.spec.endpoints[name].instances) || self.spec.endpoints[name].instances.all(one, one.matches(''-([0-9]|1[0-5])$'') && one.substring(0, one.lastIndexOf(''-'')) == self.metadata.name))'
        - message: 'an endpoint must name instances: the cluster''s name, - and a number from 0 to 15, such as shop-2'
          rule: '!has(self.spec.endpoints) || self.spec.endpoints.all(name, !has(self.spec.endpoints[name].except) || self.spec.endpoints[name].except.all(one, one.matches(''-([0-9]|1[0-5])$'') && one.substring(0, one.lastIndexOf(''-'')) == self.metadata.name))'
        - message: 'storage.size cannot be less than the volumes have: they only grow'
          rule: '!isQuantity(self.spec.storage.size) || self.spec.storage.size == oldSelf.spec.storage.size || quantity(self.spec.storage.size).compareTo(quantity(has(oldSelf.status) && has(oldSelf.status.storage.size) ? oldSelf.status.storage.size : oldSelf.spec.storage.size)) >= 0'
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.instances
        statusReplicasPath: .status.instanceCount
      status: {}
