# Three nodes, which clients reach at https://flotilla:7001. Set `image` to your build of the Dockerfile, then run:
#   ns=default; domain=flotilla-peer.$ns.svc
#   nodes=flotilla-0=flotilla-0.$domain,flotilla-1=flotilla-1.$domain,flotilla-2=flotilla-2.$domain
#   flotilla init --nodes $nodes --alt-names flotilla,flotilla.$ns.svc,localhost --out cluster
#   for n in 0 1 2; do kubectl -n $ns create secret generic flotilla-$n --from-file cluster/flotilla-$n; done
#   kubectl -n $ns apply -f config/deploy/kubernetes.yaml
#   until kubectl -n $ns exec flotilla-0 -- flotilla bootstrap; do sleep 5; done
# The rest is generated from helm/ by `npm run manifests`.
# Only nodes reach the peer port, and only these namespaces reach the HTTP port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: flotilla
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: flotilla
    app.kubernetes.io/name: flotilla
    app.kubernetes.io/version: 0.10.0
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: flotilla }
  ingress:
    - ports: [{ port: http }]
      from:
        - podSelector: {}
    - ports: [{ port: peer }]
      from: [{ podSelector: { matchLabels: { app.kubernetes.io/name: flotilla } } }]
---
apiVersion: v1
kind: Service
metadata:
  name: flotilla
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: flotilla
    app.kubernetes.io/name: flotilla
    app.kubernetes.io/version: 0.10.0
spec:
  selector: { app.kubernetes.io/name: flotilla }
  ports:
    # Without appProtocol, a service mesh would conclude from the name that the port has no TLS.
    - { name: http, port: 7001, targetPort: http, appProtocol: https }
---
apiVersion: v1
kind: Service
metadata:
  name: flotilla-peer
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: flotilla
    app.kubernetes.io/name: flotilla
    app.kubernetes.io/version: 0.10.0
spec:
  clusterIP: None
  # Nodes must find each other before any of them can become ready.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: flotilla }
  ports:
    - { name: http, port: 7001, targetPort: http, appProtocol: https }
    - { name: peer, port: 7101, targetPort: peer, appProtocol: tls }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: flotilla
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: flotilla
    app.kubernetes.io/name: flotilla
    app.kubernetes.io/version: 0.10.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: flotilla }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: flotilla
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: flotilla
    app.kubernetes.io/name: flotilla
    app.kubernetes.io/version: 0.10.0
spec:
  serviceName: flotilla-peer
  # To change this, see docs/operations/kubernetes.md#grow.
  replicas: 3
  # Bootstrap waits for all initial members, so the pods must start together.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: { app.kubernetes.io/name: flotilla }
  template:
    metadata:
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: flotilla
        app.kubernetes.io/name: flotilla
        app.kubernetes.io/version: 0.10.0
    spec:
      # The limit for the preStop hook. A node that may stop takes seconds.
      terminationGracePeriodSeconds: 604800
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      # A pod stays pending rather than share a machine, whose loss would then cost the quorum.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: flotilla }
                # A running pod's rule also keeps new pods away, even those without the rule. So pods that may share a
                # machine get this label, or a rollout that removes the rule could not place them.
                matchExpressions: [{ key: flotilla/shares-machine, operator: DoesNotExist }]
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          # Only a preference: DoNotSchedule would exclude machines without a zone, and strand a pod whose volume is
          # already in a crowded zone.
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: flotilla }
      containers:
        - name: flotilla
          # The default resources have no CPU limit, which would delay heartbeats and cause elections.
          image: flotilla:0.10.0
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          # Kills a node that hangs 30 s after SIGTERM. Kubernetes would wait for the rest of the long grace period.
          # `timeout --kill-after` would also kill it after a SIGHUP, which a node ignores.
          command:
            - sh
            - -c
            - |
              trap '' HUP
              trap 'signaled=yes; kill $node; (sleep 30; kill -KILL $node) &' TERM INT QUIT
              flotilla "$@" &
              node=$!
              # A signal also ends the wait.
              while signaled=; wait $node; status=$?; [ "$signaled" ]; do :; done
              exit $status
            - flotilla
          args:
            - start
            - --config
            - /etc/flotilla/$(POD)/config.json
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            # A node's host is its machine, and not the DNS name that `flotilla init` has recorded.
            - { name: FLOTILLA_LABELS_HOST, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
            - { name: FLOTILLA_APPLY_LABELS, value: 'true' }
            # Kubernetes 1.35 and later copy this label from the machine to the pod. Elsewhere it is empty, and ignored.
            - name: FLOTILLA_LABELS_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            # Overrides the configuration file, because redirects do not work through `kubectl port-forward` or an ingress.
            - { name: FLOTILLA_ROUTING, value: forward }
            # A drained node serves until its readiness probe has failed three times, and proxies have dropped it.
            - { name: FLOTILLA_PLACEMENT_REMOVAL_DELAY_MS, value: '25000' }
          ports:
            - { name: http, containerPort: 7001 }
            - { name: peer, containerPort: 7101 }
          # A rollout ignores the disruption budget, and deletes a pod while another is down. The hook keeps that pod
          # running until the quorum can do without it, and then for as long as proxies need to drop its address.
          # After an uninstall no other pod returns, so the wait also ends once DNS has denied both Services for 45 s.
          lifecycle:
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - |
                    trap 'kill $guard $watcher 2>/dev/null; sleep 5' EXIT
                    trap 'exit 0' USR1
                    node --input-type=module -e '
                      import { lookup } from "node:dns/promises";
                      import { readFileSync } from "node:fs";
                      import { setTimeout as sleep } from "node:timers/promises";
                      const [hook, name] = [process.ppid, process.argv[1]];
                      const [, namespace, zone] = /^search\s+([^.\s]+)\.(svc\.\S*[^.\s])/m.exec(readFileSync("/etc/resolv.conf"));
                      const find = (service) => lookup(`${service}.${zone}.`).then(() => "found", (error) => error.code);
                      const isGone = async (service) => (await find(`${service}.${namespace}`)) === "ENOTFOUND";
                      for (let checks = 0; checks <= 15; ) {
                        await sleep(3000);
                        const areGone = (await isGone(name)) && (await isGone(`${name}-peer`));
                        checks = areGone && (await find("kubernetes.default")) === "found" ? checks + 1 : 0;
                      }
                      process.kill(hook, "SIGUSR1");
                    ' flotilla &
                    watcher=$!
                    # Prints the node's id, and "is idle" if it runs no replica. That needs no token or valid certificate.
                    describe_node() {
                      node --input-type=module -e '
                        import { once } from "node:events";
                        import { get } from "node:https";
                        import { json } from "node:stream/consumers";
                        const options = { rejectUnauthorized: false, signal: AbortSignal.timeout(3000) };
                        const [response] = await once(get("https://localhost:7001/readyz", options), "response");
                        const { nodeId, noData, reasons } = await json(response);
                        const isIdle = noData || reasons.some((reason) => reason.startsWith("the cluster is not formed"));
                        console.log(isIdle ? `${nodeId} is idle` : nodeId);
                      ' 2>/dev/null
                    }
                    id=$POD
                    while :; do
                      flotilla node prepare-stop "$id" --allow-shutdown --server localhost:7001,flotilla:7001 \
                        --ca "/etc/flotilla/$POD/ca.pem" --token-file "/etc/flotilla/$POD/join.token" &
                      guard=$!
                      wait $guard
                      status=$?
                      # With 4, the replication factor is 1, so no wait would help.
                      case $status in 0 | 4) exit 0 ;; esac
                      own=$(describe_node)
                      # With 3, the cluster has no node of that id. That counts only if it is the id of this node.
                      case "$status $own" in "3 $id" | *" is idle") exit 0 ;; esac
                      id=${own:-$id}
                      sleep 3
                    done
          # A node responds within seconds, also while it verifies its files. An overloaded machine can take longer.
          startupProbe:
            httpGet: { path: /livez, port: http, scheme: HTTPS }
            periodSeconds: 5
            failureThreshold: 120
            terminationGracePeriodSeconds: 30
          livenessProbe:
            httpGet: { path: /livez, port: http, scheme: HTTPS }
            timeoutSeconds: 5
            failureThreshold: 6
            # A node that hangs is of no use to the quorum.
            terminationGracePeriodSeconds: 30
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 3
          volumeMounts:
            - { name: data, mountPath: /var/lib/flotilla }
            - { name: flotilla-0, mountPath: /etc/flotilla/flotilla-0, readOnly: true }
            - { name: flotilla-1, mountPath: /etc/flotilla/flotilla-1, readOnly: true }
            - { name: flotilla-2, mountPath: /etc/flotilla/flotilla-2, readOnly: true }
            - { name: flotilla-3, mountPath: /etc/flotilla/flotilla-3, readOnly: true }
            - { name: flotilla-4, mountPath: /etc/flotilla/flotilla-4, readOnly: true }
            - { name: flotilla-5, mountPath: /etc/flotilla/flotilla-5, readOnly: true }
            - { name: flotilla-6, mountPath: /etc/flotilla/flotilla-6, readOnly: true }
            - { name: flotilla-7, mountPath: /etc/flotilla/flotilla-7, readOnly: true }
            - { name: flotilla-8, mountPath: /etc/flotilla/flotilla-8, readOnly: true }
      # Pods share one template, so each mounts the Secrets of all nodes, including those that may be added. A subPath
      # mount would not see a renewed certificate. The mode 288 is 0440.
      volumes:
        - { name: flotilla-0, secret: { secretName: flotilla-0, defaultMode: 288 } }
        - { name: flotilla-1, secret: { secretName: flotilla-1, defaultMode: 288 } }
        - { name: flotilla-2, secret: { secretName: flotilla-2, defaultMode: 288 } }
        - { name: flotilla-3, secret: { secretName: flotilla-3, defaultMode: 288, optional: true } }
        - { name: flotilla-4, secret: { secretName: flotilla-4, defaultMode: 288, optional: true } }
        - { name: flotilla-5, secret: { secretName: flotilla-5, defaultMode: 288, optional: true } }
        - { name: flotilla-6, secret: { secretName: flotilla-6, defaultMode: 288, optional: true } }
        - { name: flotilla-7, secret: { secretName: flotilla-7, defaultMode: 288, optional: true } }
        - { name: flotilla-8, secret: { secretName: flotilla-8, defaultMode: 288, optional: true } }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
