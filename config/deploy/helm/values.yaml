# docs/operations/kubernetes.md has the procedures. No value is secret: certificates and tokens come from Secrets that you
# create. Null removes a default. Helm may drop a null in a parent chart's values, or with --reuse-values, so '' also
# removes a field of the resources or of a security context.

# The objects are named NAME, which is the name of the release, or RELEASE-nameOverride, or fullnameOverride. It has at
# most 52 characters, and cannot change later. As a dependency of another chart, it needs a name of its own.
nameOverride: ''
fullnameOverride: ''

# For all objects and pods, except the nodes' volume claims.
commonLabels: {}
commonAnnotations: {}

# At least 3. Each node needs the Secret NAME-0, NAME-1 and so on. An upgrade removes only drained nodes.
nodes: 3

image:
  repository: flotilla
  # A string. Default: the chart's version.
  tag: ''
  # Default: that of Kubernetes, which depends on the tag.
  pullPolicy: ''
  # Secrets, each as a name or as { name: registry }.
  pullSecrets: []

# The volume of each node. Kubernetes refuses to change these after the installation.
storage:
  size: 20Gi
  # Default: the default storage class.
  className: ''
  labels: {}
  annotations: {}

# No CPU limit: throttling delays heartbeats and causes elections.
resources:
  requests: { cpu: 500m, memory: 1Gi }
  limits: { memory: 2Gi }

zones:
  # "required" leaves a pod pending rather than crowd a zone, and excludes machines without a zone.
  spread: preferred
  # The zones in which leaders run while they can. Default: any.
  leaders: []

# With false, nodes may share a machine, whose loss can then stop the cluster. Use that only for development.
# If you turn it off because pods are pending, delete those pods after the upgrade.
oneNodePerMachine: true

# For all pods, including those of backups.
nodeSelector: {}
tolerations: []
# An existing account. Its token is not mounted.
serviceAccountName: ''
# The fields that you set are merged into these defaults, and "enabled: false" removes a whole context. On OpenShift,
# which assigns the group itself, set podSecurityContext.fsGroup to ''.
# podSecurityContext:
#   runAsNonRoot: true
#   fsGroup: 1000
#   fsGroupChangePolicy: OnRootMismatch
#   seccompProfile: { type: RuntimeDefault }
# containerSecurityContext:
#   allowPrivilegeEscalation: false
#   readOnlyRootFilesystem: true
#   capabilities: { drop: [ALL] }

# For the pods of the nodes, in the form of Kubernetes.
podLabels: {}
podAnnotations: {}
priorityClassName: ''
# It adds to the rule of oneNodePerMachine.
affinity: {}
# They replace the constraint of zones.spread.
topologySpreadConstraints: []
# A list, or a map like { TZ: UTC }. A variable replaces the chart's variable of that name.
# extraEnv: []
# A volume replaces the chart's volume of that name, and a mount the one at that path.
extraVolumes: []
extraVolumeMounts: []
extraContainers: []
initContainers: []

# With true, the certificates come from the Secrets NAME-0-tls, NAME-1-tls and so on, with the keys that cert-manager
# writes: tls.crt, tls.key and ca.crt. NAME-0 and the others then need only config.json and join.token.
tlsSecrets: false

# How long a deleted pod keeps running while the quorum needs it: 7 days.
stopTimeoutSeconds: 604800
# With Karpenter, a timeout above 3600 is refused. Allow it if the NodePool has no terminationGracePeriod, or a much longer one.
allowLongStopTimeout: false

# Settings of every node, in the form of its configuration file, like { logLevel: warn, placement: { movesMax: 4 } }.
# Sizes and durations take units, like 64Mi, 64MiB or 10s.
# Helm does not check them: with a wrong one, the first pod fails and the rollout stops. The ports cannot change.
settings: {}

# The Service for clients.
service:
  # Default: ClusterIP. Clients outside Kubernetes also need a rule in networkPolicy.extraIngress.
  type: ''
  labels: {}
  annotations: {}

networkPolicy:
  enabled: true
  # Other namespaces whose pods may reach the HTTP port, such as those of applications and of Prometheus.
  clientNamespaces: []
  # Further rules, like { ports: [{ port: http }], from: [{ ipBlock: { cidr: 10.0.0.0/8 } }] }.
  extraIngress: []

# A continuous backup in S3. It needs the Secret NAME-archive, with ca.pem and a token of the backup role.
archive:
  enabled: false
  # Like s3://backups/flotilla.
  url: ''
  # Further arguments of "flotilla backup --follow".
  args: []
  # An account with access to the bucket. Without one, the Secret NAME-archive-aws must hold the AWS variables.
  serviceAccountName: ''
  podLabels: {}
  podAnnotations: {}
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 1Gi }

# Backup files on a volume, which outlasts the release. It needs the Secret NAME-backup, like that of the archive.
backup:
  enabled: false
  # In UTC.
  schedule: '0 2 * * *'
  keepDays: 14
  storage:
    size: 100Gi
    className: ''
    labels: {}
    annotations: {}
  podLabels: {}
  podAnnotations: {}
  resources:
    requests: { cpu: 250m, memory: 256Mi }
    limits: { memory: 1Gi }

# For the Prometheus Operator. It needs the Secret NAME-monitor, with ca.pem and a token of the monitor role.
podMonitor:
  enabled: false
  # The labels by which your Prometheus selects it.
  labels: {}

# The shipped alerts. They cover every cluster that a Prometheus scrapes, so enable them in only one release.
prometheusRule:
  enabled: false
  labels: {}
