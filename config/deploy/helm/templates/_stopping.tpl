{{/* How the container of a node stops. */}}

{{- define "flotilla.nodeCommand" -}}
# Kills a node that hangs 30 s after SIGTERM. Kubernetes would wait for the rest of the long grace period.
command: [timeout, --foreground, --kill-after=30, '0', flotilla]
{{- end }}

{{- define "flotilla.stopHook" -}}
# A rollout ignores the disruption budget, and deletes a pod while another is down. The hook keeps that pod
# running until the quorum can do without it, and then for as long as proxies need to drop its address.
lifecycle:
  preStop:
    exec:
      command:
        - sh
        - -c
        - |
          trap 'sleep 5' EXIT
          flotilla node prepare-stop "$POD" --allow-shutdown --server localhost:7001,{{ include "flotilla.fullname" . }}:7001 \
            --ca "/etc/flotilla/$POD/ca.pem" --token-file "/etc/flotilla/$POD/join.token"
{{- end }}
