{{/* A Kubernetes quantity of memory, in whole MiB. */}}
{{- define "quipu.mebibytes" -}}
{{- $text := include "quipu.text" . -}}
{{- $number := regexFind "^[0-9.]+(e[0-9]+)?" $text -}}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- $unit := get $units (trimPrefix $number $text) -}}
{{- if not (and $number $unit) -}}
{{- fail (printf "resources: cannot read the memory size %q; write it like 512Mi or 2Gi" $text) -}}
{{- end -}}
{{- divf (mulf $number $unit) 1048576 | int64 -}}
{{- end -}}

{{/*
The server's limits for a container's memory, as YAML. The process needs 66 MiB besides them, and up to twice
max-memory, including the meters' reserve (docs/OPERATING.md#memory). The server's defaults have the same formula
(src/config/memory_defaults.c), but it cannot see a memory request, and caps the first two.
*/}}
{{- define "quipu.memorySettings" -}}
{{- with dig "limits" "memory" (dig "requests" "memory" "" .) . -}}
{{- $total := include "quipu.mebibytes" . | int64 -}}
{{- if lt $total 256 }}{{ fail (printf "resources: Quipu needs at least 256Mi of memory, not %v" .) }}{{ end -}}
{{- $ids := div $total 8 -}}
{{- $clients := max 64 $ids -}}
id-memory: {{ $ids }}MiB
max-client-memory: {{ $clients }}MiB
max-memory: {{ div (sub $total (add $ids $clients 66)) 2 }}MiB
{{- end -}}
{{- end -}}

{{/* One spelling for a choice. The server ignores case, and accepts these synonyms. */}}
{{- define "quipu.choice" -}}
{{- $text := include "quipu.text" . | lower -}}
{{- $synonyms := dict "1" "on" "true" "on" "yes" "on" "0" "off" "false" "off" "no" "off" "warning" "warn" -}}
{{- get $synonyms $text | default $text -}}
{{- end -}}

{{/* The flags of `quipu serve`, as a YAML list. */}}
{{- define "quipu.flags" -}}
{{- $settings := include "quipu.memorySettings" (.Values.resources | default dict) | fromYaml -}}
{{- range $name, $value := .Values.settings -}}
{{- $_ := set $settings $name (include "quipu.text" $value) -}}
{{- end -}}
{{- $hosts := list (printf "%s.%s" (include "quipu.name" .) .Release.Namespace) (get $settings "allow-host") -}}
{{- $_ := set $settings "allow-host" (compact $hosts | join ",") -}}
{{- range $name, $value := $settings }}
- {{ printf "--%s=%s" $name $value | quote }}
{{- end -}}
{{- end -}}
