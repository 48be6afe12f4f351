# Translates the PodMonitor as the Prometheus Operator would, and runs Prometheus with the result.
# This machine must have a route to the pods.

# endpoint_secret PATH prints the value of the Secret key that the endpoint names at the jq path.
endpoint_secret() {
	local secret key
	read -r secret key < <(jq -r ".spec.podMetricsEndpoints[0]$1 | [.name, .key] | @tsv" podmonitor.json)
	kubectl get secret "$secret" -o json | jq -j --arg key "$key" '.data[$key] | @base64d'
}

scraped() {
	curl -fsS --noproxy '*' 127.0.0.1:9090/api/v1/query --data-urlencode "query=orrery_cluster_is_leader{job='orrery', cluster='$name/orrery', namespace=''}" |
		expect '[.data.result[].metric.instance] | sort == ["orrery-0", "orrery-1", "orrery-2"]'
}

scenario_metrics() {
	admin identity grant prometheus metrics --all-namespaces >/dev/null
	store_token orrery-metrics "$(admin token create prometheus 2>/dev/null)"
	helm template orrery "${chart[@]}" --set podMonitor.enabled=true,podMonitor.tokenSecret=orrery-metrics --show-only templates/podmonitor.yaml |
		kubectl patch --local --type merge --patch '{}' -o json -f - >podmonitor.json
	endpoint_secret .tlsConfig.ca.secret >scrape-ca.pem
	jq --rawfile token <(endpoint_secret .authorization.credentials) '
		.spec | (.selector.matchLabels | to_entries | map("\(.key)=\(.value)") | join(",")) as $selector
		| {scrape_configs: [.podMetricsEndpoints[] | {
			job_name: "podMonitor", scrape_interval: .interval, scheme, honor_labels: .honorLabels,
			authorization: {credentials: $token},
			tls_config: {server_name: .tlsConfig.serverName, ca_file: "scrape-ca.pem"},
			kubernetes_sd_configs: [{role: "pod", kubeconfig_file: env.KUBECONFIG, namespaces: {names: [env.HELM_NAMESPACE]}, selectors: [{role: "pod", label: $selector}]}],
			relabel_configs: [
				{source_labels: ["__meta_kubernetes_pod_container_port_name"], action: "keep", regex: .port},
				{source_labels: ["__meta_kubernetes_namespace"], target_label: "namespace"},
				{source_labels: ["__meta_kubernetes_pod_name"], target_label: "pod"},
				(.relabelings[] | with_entries(.key |= sub("Label"; "_label")))
			]
		}]}' podmonitor.json >prometheus.yml
	prometheus --config.file prometheus.yml --storage.tsdb.path prometheus --web.listen-address 127.0.0.1:9090 >prometheus.log 2>&1 &
	eventually scraped
	kill $!
}
