{{/* The chart's own entries in those lists of a node's pod that the values can extend and override. */}}

{{- define "flotilla.nodeEnv" -}}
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
{{- end }}

{{/*
If the installed StatefulSet repeats a variable, the repetition stays, and the last entry wins. Helm's client-side patch
would delete all entries of that name in order to remove one.
*/}}
{{- define "flotilla.mergedEnv" -}}
{{- $own := include "flotilla.nodeEnv" . }}
{{- $extra := include "flotilla.extraEnv" . | fromJsonArray }}
{{- $names := list }}
{{- if and $extra .Release.IsUpgrade }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "flotilla.fullname" .) }}
{{- range (first .spec.template.spec.containers).env }}{{ $names = append $names .name }}{{ end }}
{{- end }}
{{- end }}
{{- if eq (len $names) (len (uniq $names)) }}
{{- include "flotilla.withExtras" (list "name" $own $extra) }}
{{- else }}
{{- concat (fromYamlArray $own) $extra | toYaml }}
{{- end }}
{{- end }}

{{/* Secrets are mounted in steps of nine, so that most changes of the count restart no pod. */}}
{{- define "flotilla.secretCount" -}}
{{ mul 9 (div (add .Values.nodes 8) 9) }}
{{- end }}

{{- define "flotilla.nodeMounts" -}}
{{- $name := include "flotilla.fullname" . }}
- { name: data, mountPath: /var/lib/flotilla }
{{- range until (include "flotilla.secretCount" . | int) }}
- { name: {{ $name }}-{{ . }}, mountPath: /etc/flotilla/{{ $name }}-{{ . }}, readOnly: true }
{{- end }}
{{- end }}

{{- define "flotilla.nodeVolumes" -}}
{{- $name := include "flotilla.fullname" . }}
{{- range until (include "flotilla.secretCount" . | int) }}
{{- $node := print $name "-" . }}
{{- if include "flotilla.isOn" $.Values.tlsSecrets }}
- name: {{ $node }}
  projected:
    defaultMode: 288
    sources:
      - secret:
          name: {{ $node }}
          optional: {{ ge . 3 }}
          items: [{ key: config.json, path: config.json }, { key: join.token, path: join.token }]
      - secret:
          name: {{ $node }}-tls
          optional: {{ ge . 3 }}
          items: [{ key: tls.crt, path: cert.pem }, { key: tls.key, path: key.pem }, { key: ca.crt, path: ca.pem }]
{{- else }}
- { name: {{ $node }}, secret: { secretName: {{ $node }}, defaultMode: 288{{ if ge . 3 }}, optional: true{{ end }} } }
{{- end }}
{{- end }}
{{- end }}
