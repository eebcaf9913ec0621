{{/* How the container of a node stops. Both scripts must also work in the image of the previous release. */}}

{{- define "flotilla.nodeCommand" -}}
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
{{- end }}

{{/*
Safety: Kubernetes stops the node when the hook ends, whatever its exit code. So a failure of `prepare-stop`, such as a
refused token, must not end the hook. Without a verdict, it ends only if the node itself says that it runs no replica,
or after an uninstall.

Why the hook cannot take a fault for an uninstall:
- A resolver that fails or does not respond gives another error than ENOTFOUND.
- One that denies every name, as a DNS server may before it has read the Services, also denies Kubernetes' own.
- CoreDNS can be set to deny a Service without endpoints. The peer Service has this very pod as one, ready or not.
- Every check must agree for longer than the 30 s for which cluster DNS caches a response. So neither a Service that
  is being replaced nor a cached address of Kubernetes' own is enough.
The names are absolute, so that no search domain or upstream server takes part.
*/}}
{{- define "flotilla.stopHook" -}}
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
          ' {{ include "flotilla.fullname" . }} &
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
            flotilla node prepare-stop "$id" --allow-shutdown --server localhost:7001,{{ include "flotilla.fullname" . }}:7001 \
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
{{- end }}
