{{/*
Risks that the chart suspects but cannot prove, so it must not fail. They go into the notes and into an annotation of the
StatefulSet, because Helm hides the notes of a dependency, and tools that use `helm template` show none.
*/}}
{{- define "flotilla.warnings" -}}
{{- $warnings := list }}

{{- /* The path is like shop/charts/flotilla/templates. `helm create` uses the release's name if it contains the chart's. */}}
{{- range .Template.BasePath | splitList "/charts/" | initial }}
{{- if and (contains . $.Release.Name) (not $.Values.fullnameOverride) (eq (include "flotilla.fullname" $) $.Release.Name) }}
{{- $warnings = append $warnings (printf "Flotilla and the chart %s probably both name their objects %s. Then one Service replaces the other, and Flotilla's network policy and disruption budget can select the application's pods. For a new cluster, set %s.fullnameOverride to another name. If the cluster has data, rename the application instead." . $.Release.Name $.Chart.Name) }}
{{- end }}
{{- end }}

{{- /*
Karpenter deletes a pod without an eviction as soon as the pod's grace period no longer fits before the machine's deadline.
The chart does not read the NodePools, because a user who may not list them could then not install it.
*/}}
{{- if and (.Capabilities.APIVersions.Has "karpenter.sh/v1") (gt (int .Values.stopTimeoutSeconds) 3600) }}
{{- $warnings = append $warnings (printf "Karpenter ignores the disruption budget if a NodePool has a terminationGracePeriod of at most stopTimeoutSeconds (%d). Machines that expire together then stop all nodes at once. Set stopTimeoutSeconds well below that period, such as 3600 for a period of 24h." (int .Values.stopTimeoutSeconds)) }}
{{- end }}

{{- /* YAML has turned 1.10 into 1.1 before the chart sees it. `--set` yields only whole numbers, of another kind. */}}
{{- if kindIs "float64" .Values.image.tag }}
{{- $warnings = append $warnings (printf "image.tag was read as the number %s. Quote it, because YAML drops the zeros of a tag like 1.10." (include "flotilla.tag" .)) }}
{{- end }}

{{- join "\n" $warnings }}
{{- end }}
