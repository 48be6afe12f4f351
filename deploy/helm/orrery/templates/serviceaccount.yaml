{{- $server := include "orrery.server" . | fromYaml }}
{{- /* Several components can share an account. */}}
{{- $created := list }}
{{- range prepend (include "orrery.pools" . | fromYamlArray) $server }}
{{- if and .serviceAccount.create (not (has .serviceAccount.name $created)) }}
{{- $created = append $created .serviceAccount.name }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- merge (pick .serviceAccount "name" "annotations") (pick . "namespace" "labels") | toYaml | nindent 2 }}
{{- end }}
{{- end }}
