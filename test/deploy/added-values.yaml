# Further values, which go on top of all-values.yaml.
commonLabels: { team: shop, cost-center: 20270104 }
commonAnnotations: { owner: 'a: "b"' }
storage: { labels: { tier: data }, annotations: { snapshots: true } }
serviceAccountName: default
podSecurityContext: { runAsUser: '1000680000', fsGroup: null }
containerSecurityContext: { capabilities: { add: [NET_BIND_SERVICE] } }
podLabels: { mesh: false }
oneNodePerMachine: true
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - { weight: 1, preference: { matchExpressions: [{ key: ssd, operator: Exists }] } }
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - { topologyKey: rack, labelSelector: { matchLabels: { app: batch } } }
    preferredDuringSchedulingIgnoredDuringExecution:
      - { weight: 1, podAffinityTerm: { topologyKey: rack, labelSelector: { matchLabels: { app: web } } } }
topologySpreadConstraints:
  - { maxSkew: 1, topologyKey: rack, whenUnsatisfiable: ScheduleAnyway, labelSelector: { matchLabels: { team: shop } } }
extraEnv:
  - { name: UV_THREADPOOL_SIZE, value: 8 }
  - { name: IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
extraVolumes: [{ name: scratch, emptyDir: {} }]
extraVolumeMounts: [{ name: scratch, mountPath: /tmp }]
extraContainers:
  - name: agent
    image: agent
    securityContext: &restricted { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
initContainers: [{ name: prepare, image: agent, securityContext: *restricted }]
tlsSecrets: true
service: { type: NodePort, labels: { exposed: true }, annotations: { internal: true } }
networkPolicy: { extraIngress: [{ ports: [{ port: http }], from: [{ ipBlock: { cidr: 127.0.0.0/8 } }] }] }
archive: { podLabels: { job: archive }, podAnnotations: { role: s3 } }
backup: { podLabels: { job: backup }, podAnnotations: { role: none }, storage: { labels: { tier: cold } } }
