# Takes the main branches of the chart that its defaults do not. added-values.yaml has the other values.
nodes: 5
image: { repository: 'localhost:5000/db/flotilla', tag: '7', pullPolicy: Always, pullSecrets: [registry] }
storage: { size: 1.5Ti, className: fast }
resources: { requests: { cpu: 2 } }
zones: { spread: required, leaders: [a, b] }
oneNodePerMachine: false
nodeSelector: { pool: 'true' }
tolerations: [{ key: pool, operator: Exists }]
priorityClassName: system-cluster-critical
podAnnotations: { note: 'a: "b"' }
stopTimeoutSeconds: 31536000
settings:
  logLevel: warn
  labels: { rack: 'it''s: "$(POD-NAME)"' }
  storage: { headerCacheBytes: 1073741824, compression: true }
  cors: { origins: ['http://localhost:5173'] }
networkPolicy: { clientNamespaces: [monitoring, '123'] }
archive: { enabled: true, url: 's3://backups/db', args: [--keep, 30d], serviceAccountName: default }
backup: { enabled: true, schedule: '*/30 0 29 2 *', keepDays: 3, storage: { className: slow } }
podMonitor: { enabled: true, labels: { release: prometheus } }
prometheusRule: { enabled: true }
