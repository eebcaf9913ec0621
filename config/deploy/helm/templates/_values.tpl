{{/*
Reads values in the forms that people type. `--set` turns 7 and true into a number and a boolean, whereas `--set-string`
and many tools pass only strings. Any value that came after 0.7 may be missing, because `--reuse-values` keeps the
defaults of the installed chart.
*/}}

{{/* A string, number or boolean as text, and null as nothing. Go would print a large number with an exponent. */}}
{{- define "flotilla.text" -}}
{{ if kindIs "string" . }}{{ . }}{{ else if not (kindIs "invalid" .) }}{{ toJson . }}{{ end }}
{{- end }}

{{/* Empty unless the value is true. In a plain condition, the string "false" would count as true. */}}
{{- define "flotilla.isOn" -}}
{{ if eq (toString .) "true" }}true{{ end }}
{{- end }}

{{/* A JSON list of strings, from one item or a list. An item is a name or { name: ... }. */}}
{{- define "flotilla.names" -}}
{{- $names := list }}
{{- range kindIs "slice" . | ternary . (list .) }}
{{- $names = append $names (include "flotilla.text" (kindIs "map" . | ternary . (dict "name" .)).name) }}
{{- end }}
{{- compact $names | uniq | toJson }}
{{- end }}

{{/* The value extraEnv as a JSON list in the form of Kubernetes. */}}
{{- define "flotilla.extraEnv" -}}
{{- $variables := list }}
{{- range $key, $item := .Values.extraEnv }}
{{- $variable := kindIs "string" $key | ternary (dict "name" $key "value" $item) $item }}
{{- $text := hasKey $variable "value" | ternary (dict "value" (include "flotilla.text" $variable.value)) dict }}
{{- $variables = append $variables (merge $text (omit $variable "value")) }}
{{- end }}
{{- toJson $variables }}
{{- end }}

{{/*
Takes the field that identifies an entry, the chart's list as YAML, and a list of extra entries. Prints both, with only the
last of the entries that share that field, because Kubernetes refuses duplicates. `clean` makes /a/ the same path as /a.
*/}}
{{- define "flotilla.withExtras" -}}
{{- $field := first . }}
{{- $own := index . 1 }}
{{- with last . }}
{{- $entries := list }}
{{- $seen := dict }}
{{- range concat (fromYamlArray $own) . | reverse }}
{{- $key := get . $field | toString | clean }}
{{- if not (hasKey $seen $key) }}{{ $entries = prepend $entries . }}{{ end }}
{{- $_ := set $seen $key true }}
{{- end }}
{{- toYaml $entries }}
{{- else }}
{{- trim $own }}
{{- end }}
{{- end }}

{{/* Takes a field's name and then maps, of which later ones win. Prints the field with strings as values, if it has any. */}}
{{- define "flotilla.textMap" -}}
{{- $all := dict }}
{{- range rest . }}
{{- range $key, $value := . }}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $all $key (include "flotilla.text" $value) }}{{ end }}
{{- end }}
{{- end }}
{{- if $all }}{{ dict (first .) $all | toYaml }}{{ end }}
{{- end }}

{{/*
Takes two maps, and merges the second into the first. Null removes a field. So does '', because Helm drops a null in a
parent chart's values before a dependency sees it.
*/}}
{{- define "flotilla.merge" -}}
{{- $target := first . }}
{{- range $key, $value := last . }}
{{- if kindIs "map" $value }}
{{- $_ := set $target $key (get $target $key | default dict) }}
{{- include "flotilla.merge" (list (get $target $key) $value) }}
{{- else if include "flotilla.text" $value }}
{{- $_ := set $target $key $value }}
{{- else }}
{{- $_ := unset $target $key }}
{{- end }}
{{- end }}
{{- end }}

{{/* Takes the values, the name of a security context among them, and its defaults. */}}
{{- define "flotilla.securityContext" -}}
{{- $values := first . }}
{{- $given := index $values (index . 1) }}
{{- $context := last . }}
{{- include "flotilla.merge" (list $context $given) }}
{{- range $key, $value := $context }}
{{- if regexMatch "^([0-9]+|true|false)$" (toString $value) }}
{{- $_ := set $context $key (printf "[%v]" $value | fromJsonArray | first) }}
{{- end }}
{{- end }}
{{- $isNull := and (hasKey $values (index . 1)) (kindIs "invalid" $given) }}
{{- if not (or $isNull (eq (toString $context.enabled) "false")) -}}
securityContext: {{- omit $context "enabled" | toYaml | nindent 2 }}
{{- end }}
{{- end }}
