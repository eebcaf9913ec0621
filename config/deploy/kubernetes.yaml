# Three nodes, which clients reach at https://flotilla:7001. Set `image` to your build of the Dockerfile, then run:
#   ns=default; domain=flotilla-peer.$ns.svc
#   nodes=flotilla-0=flotilla-0.$domain,flotilla-1=flotilla-1.$domain,flotilla-2=flotilla-2.$domain
#   flotilla init --nodes $nodes --alt-names flotilla,flotilla.$ns.svc,localhost --partitions auto --out cluster
#   for n in 0 1 2; do kubectl -n $ns create secret generic flotilla-$n --from-file cluster/flotilla-$n; done
#   kubectl -n $ns apply -f config/deploy/kubernetes.yaml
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
# Only nodes reach the peer port, and only this namespace reaches the HTTP port.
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
  # Must match the nodes given to `flotilla init`. Further nodes use `join`, in a StatefulSet of their own.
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
        # Only a preference: DoNotSchedule would exclude machines without a zone, and strand a pod whose volume is
        # already in a crowded zone.
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: flotilla }
      containers:
        - name: flotilla
          image: flotilla:0.7.0
          args: [start, --config, /etc/flotilla/$(POD)/config.json]
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            # Kubernetes 1.35 and later copy this label from the machine to the pod. Elsewhere it is empty, and ignored.
            - name: FLOTILLA_LABELS_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            # Forwarding also works through `kubectl port-forward` and an ingress; redirects do not.
            - { name: FLOTILLA_ROUTING, value: forward }
          ports:
            - { name: http, containerPort: 7001 }
            - { name: peer, containerPort: 7101 }
          # A node responds within seconds, also while it verifies its files. An overloaded machine can take longer.
          startupProbe:
            httpGet: { path: /livez, port: http, scheme: HTTPS }
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /livez, port: http, scheme: HTTPS }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: HTTPS }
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
            - { name: flotilla-0, mountPath: /etc/flotilla/flotilla-0, readOnly: true }
            - { name: flotilla-1, mountPath: /etc/flotilla/flotilla-1, readOnly: true }
            - { name: flotilla-2, mountPath: /etc/flotilla/flotilla-2, readOnly: true }
      # Pods share one template, so each mounts all three. A subPath mount would not see a renewed certificate.
      volumes:
        - { name: flotilla-0, secret: { secretName: flotilla-0, defaultMode: 288 } } # 0440
        - { name: flotilla-1, secret: { secretName: flotilla-1, defaultMode: 288 } }
        - { name: flotilla-2, secret: { secretName: flotilla-2, defaultMode: 288 } }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
