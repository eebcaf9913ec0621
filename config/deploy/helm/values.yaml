# docs/operations/kubernetes.md has the procedures. NAME stands for the name of the release.
# No value is secret: certificates and tokens come from Secrets that you create.

# At least 3. Each node needs the Secret NAME-0, NAME-1 and so on. Drain nodes before you lower this.
nodes: 3

image:
  repository: flotilla
  # Default: the chart's version.
  tag: ''
  # Default: that of Kubernetes, which depends on the tag.
  pullPolicy: ''
  # Names of Secrets.
  pullSecrets: []

# The volume of each node. Kubernetes refuses to change these after the installation.
storage:
  size: 20Gi
  # Default: the default storage class.
  className: ''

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
oneNodePerMachine: true
nodeSelector: {}
tolerations: []
priorityClassName: ''
podAnnotations: {}

# How long a deleted pod keeps running while the quorum needs it: 7 days.
stopTimeoutSeconds: 604800

# Settings of every node, in the form of its configuration file, like { logLevel: warn, placement: { movesMax: 4 } }.
# Helm does not check them: with a wrong one, the first pod fails and the rollout stops. Do not change the ports.
settings: {}

networkPolicy:
  enabled: true
  # Other namespaces whose pods may reach the HTTP port, such as those of applications and of Prometheus.
  clientNamespaces: []

# A continuous backup in S3. It needs the Secret NAME-archive, with ca.pem and a token of the backup role.
archive:
  enabled: false
  # Like s3://backups/flotilla.
  url: ''
  # Further arguments of "flotilla backup --follow".
  args: []
  # An account with access to the bucket. Without one, the Secret NAME-archive-aws must hold the AWS variables.
  serviceAccountName: ''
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
