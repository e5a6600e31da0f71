{{- /* Creates nothing; refuses values that the schema cannot judge. */ -}}
{{- $name := include "quipu.name" . -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,43}$" $name) -}}
{{- fail (printf "the name %s must start with a letter, have no dot, and have at most 44 characters" $name) -}}
{{- end -}}

{{- $managed := list "node-id" "port" "peers" "shards-file" "data-dir" "kubernetes-account" "users-file"
    "peer-secret-file" "tls-cert" "tls-key" "tls-ca" "tls-only" -}}
{{- $known := .Files.Get "files/settings.yaml" | fromYaml -}}
{{- range $setting, $value := .Values.settings -}}
{{- $choices := list -}}
{{- range get $known $setting | splitList ", " | compact -}}
{{- $choices = append $choices (include "quipu.choice" .) -}}
{{- end -}}
{{- if not (hasKey $known $setting) -}}
{{- fail (printf "settings.%s is not a setting of quipu serve; see docs/reference/settings.md" $setting) -}}
{{- else if has $setting $managed -}}
{{- fail (printf "settings.%s is set by the chart; see values.yaml for the value to use instead" $setting) -}}
{{- else if and (eq $setting "tls-client-auth") (eq (toString $value | lower) "required") -}}
{{- fail "settings.tls-client-auth cannot be required, because the probes of Kubernetes have no certificate" -}}
{{- else if and $choices (not (has (include "quipu.choice" $value) $choices)) -}}
{{- fail (printf "settings.%s: %q is invalid; allowed: %s" $setting (toString $value) (get $known $setting)) -}}
{{- end -}}
{{- end -}}

{{- $settings := .Values.settings | default dict -}}
{{- if and (hasKey $settings "sentinel") (gt (int .Values.shards) 1) -}}
{{- fail "settings.sentinel needs shards: 1; with more, Redis clients must be cluster clients" -}}
{{- else if and (hasKey $settings "sentinel") (eq (include "quipu.choice" (get $settings "cluster-mode")) "on") -}}
{{- fail "settings.sentinel conflicts with settings.cluster-mode; set only one of the two" -}}
{{- end -}}

{{- $backup := .Values.backup | default dict -}}
{{- if and (or $backup.schedule $backup.restore) (not $backup.existingClaim) -}}
{{- fail "backup.schedule and backup.restore need backup.existingClaim, the claim that holds the backups" -}}
{{- else if and $backup.restore (gt (int .Values.replicas) 1) -}}
{{- fail "backup.restore needs replicas: 1; once that pod is ready, set backup.restore to \"\" and add the others" -}}
{{- end -}}

{{- $ledger := .Values.ledger | default dict -}}
{{- if and $ledger.existingSecret $ledger.existingClaim -}}
{{- fail "the ledger has one database; set ledger.existingSecret for PostgreSQL or ledger.existingClaim for SQLite" -}}
{{- end -}}

{{- /* Claims outlive `helm uninstall`, and have the labels of their StatefulSet's selector. */ -}}
{{- $existing := dict -}}
{{- range concat ((lookup "apps/v1" "StatefulSet" .Release.Namespace "").items | default list)
    ((lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items | default list) -}}
{{- $object := .metadata.name -}}
{{- if and (eq (dig "metadata" "labels" "app" "" .) $name)
    (regexMatch (printf "^(data-)?%s(-shard[0-9]+)?(-[0-9]+)?$" $name) $object) -}}
{{- $_ := set $existing (dig "metadata" "labels" "shard" "" .) true -}}
{{- if and $backup.restore (regexMatch "^data-.*-[1-9][0-9]*$" $object) -}}
{{- fail (printf "backup.restore: the claim %s would bring back newer data. %s" $object
    (printf "Set replicas to 0, then run `kubectl delete pvc -l app=%s`." $name)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if and $existing (ne (len $existing) (int .Values.shards)) -}}
{{- fail (printf "shards cannot change from %d to %d while the volumes of %s exist. %s" (len $existing)
    (int .Values.shards) $name "Install a release with another name, and copy the data with `quipu import`.") -}}
{{- end -}}
