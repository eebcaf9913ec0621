# Three nodes: kubectl apply -f config/deploy/kubernetes.yaml
# Set `image` to your build of the Dockerfile first. Clients connect to http://flotilla:7001.
apiVersion: v1
kind: Service
metadata:
  name: flotilla
spec:
  selector: { app.kubernetes.io/name: flotilla }
  ports:
    - { name: http, port: 7001, targetPort: http }
---
apiVersion: v1
kind: Service
metadata:
  name: flotilla-peer
spec:
  clusterIP: None
  # Nodes must find each other before any of them can become ready.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: flotilla }
  ports:
    - { name: http, port: 7001, targetPort: http }
    - { name: peer, port: 7101, targetPort: peer }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: flotilla
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: flotilla }
---
# There is no TLS or authentication. Only nodes reach the peer port, and only this namespace reaches the HTTP port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: flotilla
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: flotilla }
  ingress:
    - ports: [{ port: http }]
      from: [{ podSelector: {} }]
    - ports: [{ port: peer }]
      from: [{ podSelector: { matchLabels: { app.kubernetes.io/name: flotilla } } }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: flotilla
spec:
  serviceName: flotilla-peer
  # Must match FLOTILLA_BOOTSTRAP_NODES. Further nodes use `join`, in a StatefulSet of their own.
  replicas: 3
  # Bootstrap waits for all initial members, so the pods must start together.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: { app.kubernetes.io/name: flotilla }
  template:
    metadata:
      labels: { app.kubernetes.io/name: flotilla }
    spec:
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: { app.kubernetes.io/name: flotilla }
      containers:
        - name: flotilla
          image: flotilla:0.1.0
          args: [start, --host, 0.0.0.0, --port, '7001', --peer-port, '7101']
          env:
            - { name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: DOMAIN, value: flotilla-peer.$(NAMESPACE).svc }
            - { name: FLOTILLA_NODE_ID, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: FLOTILLA_CLUSTER_NAME, value: production }
            - { name: FLOTILLA_INSECURE, value: 'true' }
            - { name: FLOTILLA_PEER_HOST, value: 0.0.0.0 }
            # Forwarding also works through `kubectl port-forward` and an ingress; redirects do not.
            - { name: FLOTILLA_ROUTING, value: forward }
            - { name: FLOTILLA_BOOTSTRAP_PARTITIONS, value: '12' }
            - { name: FLOTILLA_BOOTSTRAP_REPLICATION_FACTOR, value: '3' }
            - name: FLOTILLA_BOOTSTRAP_NODES
              value: |
                [
                  { "nodeId": "flotilla-0", "http": "http://flotilla-0.$(DOMAIN):7001", "peer": "flotilla-0.$(DOMAIN):7101" },
                  { "nodeId": "flotilla-1", "http": "http://flotilla-1.$(DOMAIN):7001", "peer": "flotilla-1.$(DOMAIN):7101" },
                  { "nodeId": "flotilla-2", "http": "http://flotilla-2.$(DOMAIN):7001", "peer": "flotilla-2.$(DOMAIN):7101" }
                ]
          ports:
            - { name: http, containerPort: 7001 }
            - { name: peer, containerPort: 7101 }
          # After a reboot, a node verifies all of its files before it listens.
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /livez, port: http }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
            timeoutSeconds: 3
          # No CPU limit: throttling delays heartbeats and causes elections.
          resources:
            requests: { cpu: 500m, memory: 1Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/flotilla }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
