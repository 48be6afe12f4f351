{{- $server := include "orrery.server" . | fromYaml }}
{{- $domain := include "orrery.nodesDomain" . }}
{{- $replicas := int $server.replicas }}
{{- $maxReplicas := 7 }}

{{- /*
A stopped node remains a voter, so the cluster must remove a node before Kubernetes stops it. A removed node
is never ready again. Its claim must go too, because a later pod could not start with that data.
*/}}
{{- $removals := list }}
{{- $claims := list }}
{{- range untilStep $replicas $maxReplicas 1 | reverse }}
  {{- $pod := printf "%s-%d" $server.name . }}
  {{- $claim := lookup "v1" "PersistentVolumeClaim" $server.namespace (print "data-" $pod) }}
  {{- $running := false }}
  {{- range lookup "v1" "Pod" $server.namespace $pod | dig "status" "conditions" list }}
    {{- $running = or $running (and (eq .type "Ready") (eq .status "True")) }}
  {{- end }}
  {{- if or $running (and $claim (not $claim.metadata.deletionTimestamp)) }}
    {{- $removals = append $removals (printf "  kubectl -n %s exec %s-0 -- orrery cluster remove %s.%s:7701 --yes" $server.namespace $server.name $pod $domain) }}
    {{- /* The kubelet takes a moment to notice, and until then this check would reject the next try. */}}
    {{- if $running }}
      {{- $removals = append $removals (printf "  kubectl -n %s wait pod %s --for=condition=Ready=false --timeout=2m" $server.namespace $pod) }}
    {{- end }}
    {{- $claims = append $claims (print "data-" $pod) }}
  {{- end }}
{{- end }}
{{- if $claims }}
  {{- fail (join "\n" (list
    (printf "server.replicas is %d, but the cluster has %d more nodes. They would remain voters after they stop, so the cluster could lose its quorum." $replicas (len $claims))
    "Keep the previous number. To lower it, run these commands while all nodes are running, and then try again:"
    (join "\n" $removals)
    (printf "  kubectl -n %s delete pvc %s --wait=false" $server.namespace (join " " $claims)))) }}
{{- end }}

{{- if list $server.args $server.extraEnv | toJson | regexMatch `"--config[="]|"ORRERY_CONFIG"` }}
  {{- fail "the chart supplies the nodes' configuration file; move the options in your own file to server.args" }}
{{- end }}

{{- $addresses := list }}
{{- range until $replicas }}
  {{- $addresses = append $addresses (printf "%s-%d.%s:7701" $server.name . $domain) }}
{{- end }}
# The options that depend on the number of nodes. They are not in the pod template, so a new number restarts no node.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $server.name }}-nodes
  namespace: {{ quote $server.namespace }}
  labels: {{ toJson $server.labels }}
data:
  {{- range until $maxReplicas }}
  {{ $server.name }}-{{ . }}.yaml: |
    {{- /* A pod that kubectl scale adds may join the cluster, but must never start another. */}}
    {{- if lt . $replicas }}
    bootstrap-expect: {{ $replicas }}
    {{- end }}
    {{- if or (gt . 0) (gt $replicas 1) }}
    join: {{ toJson $addresses }}
    {{- end }}
  {{- end }}
