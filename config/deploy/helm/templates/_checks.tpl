{{/* Refuses values that the schema cannot judge, or for which it could not name the remedy. */}}

{{- define "flotilla.check" -}}
{{- include "flotilla.checkName" . }}
{{- include "flotilla.checkDependency" . }}
{{- include "flotilla.checkShrink" . }}
{{- include "flotilla.checkKarpenter" . }}
{{- include "flotilla.checkTag" . }}
{{- include "flotilla.checkPorts" . }}
{{- include "flotilla.checkExtras" . }}
{{- end }}

{{- define "flotilla.checkName" -}}
{{- $name := include "flotilla.fullname" . }}
{{- /* Kubernetes adds 11 characters to it in a label of each pod, which may have 63. */}}
{{- if gt (len $name) 52 }}
{{- fail (printf "The name %s has over 52 characters, so Kubernetes would refuse its pods. Set a shorter fullnameOverride." $name) }}
{{- end }}
{{- /* With a changed or forgotten override, Helm would delete the nodes, and create others that cannot start. */}}
{{- $namespace := .Release.Namespace }}
{{- if and .Release.IsUpgrade (not (lookup "apps/v1" "StatefulSet" $namespace $name)) (not (lookup "v1" "Secret" $namespace (print $name "-0"))) }}
{{- range (lookup "apps/v1" "StatefulSet" $namespace "").items }}
{{- $isOfRelease := eq (dig "annotations" "meta.helm.sh/release-name" "" .metadata) $.Release.Name }}
{{- if and $isOfRelease (eq (first .spec.template.spec.containers).name "flotilla") }}
{{- fail (printf "The cluster %s cannot be renamed to %s: the new nodes would have none of its data. Keep fullnameOverride and nameOverride as they were. If you do want a new cluster, first create its Secrets, from %s-0 on." .metadata.name $name $name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/*
A parent chart usually names its objects RELEASE or RELEASE-PARENT, and labels its pods with the name PARENT. The chart
cannot take another name by itself, because the volumes of an installed release follow the name.
*/}}
{{- define "flotilla.checkDependency" -}}
{{- $name := include "flotilla.fullname" . }}
{{- /* The path is like shop/charts/flotilla/templates. */}}
{{- $charts := .Template.BasePath | trimSuffix "/templates" | splitList "/charts/" }}
{{- range $parent := initial $charts }}
{{- $taken := list $.Release.Name $parent (print $.Release.Name "-" $parent) }}
{{- if and (not $.Values.fullnameOverride) (has $name $taken) }}
{{- $key := print (rest $charts | join ".") ".fullnameOverride" }}
{{- fail (printf "Flotilla would name its objects %s, which the chart %s may use too. Its Services, network policy and disruption budget could then select the application's pods. For a new cluster, set %s to a name of its own, such as %s-store. For an installed one, set %s=%s to keep its volumes, and rename the application if it has that name too." $name $parent $key $name $key $name) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Helm resets `nodes` to 3 in an upgrade that omits the earlier values. A drained node is no longer ready. */}}
{{- define "flotilla.checkShrink" -}}
{{- if .Release.IsUpgrade }}
{{- $name := include "flotilla.fullname" . }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int }}
{{- $undrained := list }}
{{- range untilStep (int .Values.nodes) $installed 1 }}
{{- $pod := print $name "-" . }}
{{- range lookup "v1" "Pod" $.Release.Namespace $pod | dig "status" "conditions" list }}
{{- if and (eq .type "Ready") (eq .status "True") }}{{ $undrained = append $undrained $pod }}{{ end }}
{{- end }}
{{- end }}
{{- with join " " $undrained }}
{{- fail (printf "nodes=%d would remove nodes that still serve. To keep them, set nodes=%d or pass --reset-then-reuse-values. To remove them, first run: flotilla node drain %s --wait" (int $.Values.nodes) $installed .) }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Karpenter deletes a pod without an eviction as soon as the pod's grace period no longer fits before the machine's deadline.
No default suits every NodePool: a short timeout would needlessly cost the quorum where there is no deadline. The chart
does not read the NodePools, because a user who may not list them could then not install it.
*/}}
{{- define "flotilla.checkKarpenter" -}}
{{- $seconds := int .Values.stopTimeoutSeconds }}
{{- $isAllowed := include "flotilla.isOn" .Values.allowLongStopTimeout }}
{{- if and (.Capabilities.APIVersions.Has "karpenter.sh/v1") (gt $seconds 3600) (not $isAllowed) }}
{{- fail (printf "This cluster has Karpenter, which ignores the disruption budget if a NodePool's terminationGracePeriod is at most stopTimeoutSeconds (%d). Machines that expire together would then stop all nodes at once. Set a timeout well below that period, such as stopTimeoutSeconds=3600 for 24h. If the nodes' machines have no such period, or a much longer one, set allowLongStopTimeout=true." $seconds) }}
{{- end }}
{{- end }}

{{/*
YAML has turned 1.10 into 1.1, and 2.0 into 2, before the chart sees it. A build number or a date is unharmed. `--set`
yields only whole numbers, of another kind.
*/}}
{{- define "flotilla.checkTag" -}}
{{- $text := include "flotilla.text" .Values.image.tag }}
{{- if and (kindIs "float64" .Values.image.tag) (not (regexMatch "^[0-9]{3,15}$" $text)) }}
{{- fail (printf "image.tag was read as the number %s, and YAML drops the zeros of a tag like 1.10. Quote it, or use --set-string." $text) }}
{{- end }}
{{- end }}

{{- define "flotilla.checkPorts" -}}
{{- $reason := "because the Services, the probes and the other nodes use that port" }}
{{- range $listener, $port := dict "http" "7001" "peer" "7101" }}
{{- $section := get ($.Values.settings | default dict) $listener }}
{{- if and (kindIs "map" $section) (hasKey $section "port") (ne (include "flotilla.text" $section.port) $port) }}
{{- fail (printf "settings.%s.port must be %s, %s. Remove it." $listener $port $reason) }}
{{- end }}
{{- range include "flotilla.extraEnv" $ | fromJsonArray }}
{{- if and (eq .name (printf "FLOTILLA_%s_PORT" (upper $listener))) (ne (.value | default "") $port) }}
{{- fail (printf "%s in extraEnv must be %s, %s. Remove it." .name $port $reason) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* An extra entry replaces the chart's own, except those without which a node would lose its identity or its data. */}}
{{- define "flotilla.checkExtras" -}}
{{- range include "flotilla.extraEnv" . | fromJsonArray }}
{{- if and (eq .name "POD") (ne (dig "valueFrom" "fieldRef" "fieldPath" "" .) "metadata.name") }}
{{- fail "extraEnv cannot change POD, by which a node finds its Secret. Give your variable another name." }}
{{- end }}
{{- if and (eq .name "FLOTILLA_DATA_DIR") (not .valueFrom) }}
{{- include "flotilla.checkDataDir" (list (.value | default "") $.Values.extraVolumeMounts) }}
{{- end }}
{{- end }}
{{- range .Values.extraVolumes }}
{{- if eq (toString .name) "data" }}
{{- fail "extraVolumes cannot have a volume named data, which is the node's claim. Rename it, or configure the claim under storage." }}
{{- end }}
{{- end }}
{{- range .Values.extraVolumeMounts }}
{{- if eq (clean (toString .mountPath)) "/var/lib/flotilla" }}
{{- fail "extraVolumeMounts cannot replace /var/lib/flotilla, which holds the node's data. Use another mountPath." }}
{{- end }}
{{- end }}
{{- range $field := list "extraContainers" "initContainers" }}
{{- range index $.Values $field }}
{{- if eq (toString .name) "flotilla" }}
{{- fail (printf "%s cannot have a container named flotilla, which is the node's own. Rename it." $field) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Takes a data directory and the extra mounts. The image's working directory, and so a relative path, is on no volume. */}}
{{- define "flotilla.checkDataDir" -}}
{{- $directory := first . }}
{{- $isOnVolume := false }}
{{- range append (last . | default list) (dict "mountPath" "/var/lib/flotilla") }}
{{- if hasPrefix (print (clean (toString .mountPath)) "/") (print (clean $directory) "/") }}{{ $isOnVolume = true }}{{ end }}
{{- end }}
{{- if not $isOnVolume }}
{{- fail (printf "FLOTILLA_DATA_DIR in extraEnv is %q, which is on no volume. Remove it, or use an absolute path under /var/lib/flotilla or one of extraVolumeMounts." $directory) }}
{{- end }}
{{- end }}
