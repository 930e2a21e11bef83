apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: aurorabluegreens.borealis.dev
spec:
  group: borealis.dev
  names:
    categories:
    - borealis
    kind: AuroraBlueGreen
    plural: aurorabluegreens
    singular: aurorabluegreen
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.blue
      name: Blue
      type: string
    - jsonPath: .status.green
      name: Green
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.secondsBehind
      name: Lag
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.details
      name: Details
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: 'AuroraBlueGreen is a blue/green deployment: a copy of an AuroraCluster that follows it, and takes over its endpoints in a switchover.'
        properties:
          spec:
            description: The deployment. Only switchover and timeoutSeconds can be changed after creation.
            properties:
              blue:
                description: |-
                  Name of the AuroraCluster that applications use, in the same namespace. It must be in SingleMaster mode, set
                  backtrackWindow or backup, have the parameter binlog_format set to ROW, and not set autoPause.
                maxLength: 40
                type: string
                x-kubernetes-validations:
                - message: blue must be the name of an AuroraCluster in the same namespace
                  rule: self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
                - message: blue cannot change after creation
                  rule: self == oldSelf
              green:
                default: {}
                description: |-
                  How the green cluster differs from blue. Green is an ordinary AuroraCluster, which you can edit later and
                  which is kept when this resource is deleted. Its users and databases follow blue's until the switchover.
                properties:
                  engineVersion:
                    description: 'Major engine version: "8.0" or "8.4". Defaults to blue''s.'
                    maxLength: 8
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: engineVersion must be 8.0 or 8.4
                      rule: self in ['8.0', '8.4']
                  name:
                    description: |-
                      Name of the AuroraCluster to create. Defaults to the name of blue's endpoints followed by "-green-" and six
                      random characters.
                    maxLength: 40
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: green.name must be a valid name for an AuroraCluster
                      rule: self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
                  parameters:
                    additionalProperties:
                      x-kubernetes-int-or-string: true
                    description: MySQL server variables that are added to blue's, or replace them; at most 128.
                    maxProperties: 128
                    type: object
                    x-kubernetes-validations:
                    - message: 'parameters keys must be server variable names: 1 to 64 lowercase letters, digits or ''_'', starting with a letter'
                      rule: self.all(name, name.matches('^[a-z][a-z0-9_]{0,63}$'))
                type: object
                x-kubernetes-validations:
                - message: 'green cannot change after creation: edit the green AuroraCluster instead'
                  rule: self == oldSelf
              switchover:
                default: 0
                description: |-
                  Number of the requested switchover. Set it to 1 to switch over as soon as green is ready. After a rollback,
                  increase it to try again. Defaults to 0.
                format: int32
                minimum: 0.0
                type: integer
              timeoutSeconds:
                default: 300
                description: |-
                  Time in seconds after which a switchover that has not been decided is rolled back, from 1 to 3600. Defaults
                  to 300.
                format: int32
                maximum: 3600.0
                minimum: 1.0
                type: integer
            required:
            - blue
            type: object
          status:
            default:
              observedGeneration: 0
            description: Most recently observed state of the deployment. Populated by the operator; read-only.
            nullable: true
            properties:
              conditions:
                default: []
                description: |-
                  Latest observations of the deployment. Ready is true if green is available and no switchover is requested,
                  or if the switchover has completed. Stalled is true after a rollback and while the configuration is invalid.
                  Reconciling is true otherwise.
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
              details:
                default: ''
                description: The reason for the phase, or what the operator is waiting for.
                type: string
              endpointName:
                description: The name with which the Services that move to green start, such as shop for shop-cluster.
                nullable: true
                type: string
              green:
                description: Name of the green AuroraCluster, once it has been created.
                nullable: true
                type: string
              observedGeneration:
                default: 0
                description: The metadata.generation of the spec that this status reflects.
                format: int64
                type: integer
              phase:
                default: Provisioning
                description: |-
                  Progress of the deployment. SwitchoverFailed means that the last switchover was rolled back, and
                  InvalidConfiguration that you must correct something.
                enum:
                - Provisioning
                - Available
                - SwitchoverInProgress
                - SwitchoverCompleted
                - SwitchoverFailed
                - InvalidConfiguration
                type: string
              resumeAt:
                description: The position in green's binary log from which its consumers continue after the switchover.
                nullable: true
                properties:
                  file:
                    description: Name of the log file.
                    type: string
                  position:
                    description: Offset in that file.
                    format: int64
                    type: integer
                required:
                - file
                - position
                type: object
              secondsBehind:
                description: Green's replication lag in seconds, while it follows blue.
                format: int64
                nullable: true
                type: integer
              switchover:
                default: 0
                description: Number of the latest switchover that has started, or 0.
                format: int32
                type: integer
            type: object
        required:
        - spec
        title: AuroraBlueGreen
        type: object
    served: true
    storage: true
    subresources:
      status: {}
