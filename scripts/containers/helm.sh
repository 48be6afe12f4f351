# Installs the chart on a Kubernetes control plane, and runs the pods that its controllers create.

. scripts/containers/runtime.sh

step "start the control plane"
export KUBECONFIG=$work/kubeconfig HOME=$work
openssl genrsa -out "$work/accounts.key" 2048 2>/dev/null
token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" >"$work/tokens.csv"
etcd --data-dir /run/etcd >"$work/etcd.log" 2>&1 &
kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir "$work/certs" --token-auth-file "$work/tokens.csv" \
	--bind-address 127.0.0.1 --advertise-address 192.0.2.1 --service-cluster-ip-range 198.51.100.0/24 \
	--service-account-issuer https://127.0.0.1 --service-account-key-file "$work/accounts.key" \
	--service-account-signing-key-file "$work/accounts.key" >"$work/apiserver.log" 2>&1 &
cat >"$KUBECONFIG" <<EOF
clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", certificate-authority: "$work/certs/apiserver.crt"}}]
users: [{name: test, user: {token: "$token"}}]
contexts: [{name: test, context: {cluster: test, user: test, namespace: jobs}}]
current-context: test
EOF
eventually kubectl get --raw /readyz
kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
	--controllers statefulset,deployment,replicaset,serviceaccount,disruption >"$work/controllers.log" 2>&1 &

step "install the chart under the restricted Pod Security Standard"
kubectl create namespace jobs
kubectl label namespace jobs pod-security.kubernetes.io/enforce=restricted
deploy/create-keys.sh "$work/orrery-keys"
kubectl create secret generic orrery-keys --from-file "$work/orrery-keys"
chart=(deploy/helm/orrery --set "image.repository=localhost/orrery,server.keysSecret=orrery-keys")
helm lint --strict --quiet "${chart[@]}"
for invalid in image.repository= server.keysSecret= server.replicas=2 server.replica=3 podMonitor.enabled=true \
	podMonitor.enabled=true,podMonitor.tokenSecret=orrery-keys \
	agents.a.slots=1 agents.A.tokenSecret=t agents.a.tokenSecret=orrery-keys agents.a.tokenSecret=t,agents.a.{podLabel.a,image.repository}=x; do
	if helm template "${chart[@]}" --set "$invalid" >/dev/null 2>&1; then fail "the chart accepts $invalid"; fi
done
helm template other "${chart[@]}" -f scripts/containers/all-values.yaml |
	kubectl apply --server-side --dry-run=server --validate=strict -o json -f - >"$work/all.json"
expect '[.items[] | select(.kind == "ServiceAccount").metadata | [.name, .annotations.role]] == [["other", "backups"], ["shared", null]]' <"$work/all.json"
expect '[.items[] | select(.kind != "Job").spec | select(.template) | .selector as $selector | .template
	| (.metadata.labels | .team and .tier),
	(.spec | .priorityClassName, .imagePullSecrets, .affinity.nodeAffinity, .initContainers, .containers[1],
		.securityContext.runAsUser == null, .topologySpreadConstraints[0].labelSelector == $selector),
	(.spec.containers[0] | .envFrom, .lifecycle, .env[-1].value == "/extra/ca.pem", .volumeMounts[-1].name == "extra")] | all' <"$work/all.json"
expect '[.items[] | select(.kind != "Job").spec | select(.template) | [.replicas, (.template.spec | .serviceAccountName, .affinity.podAntiAffinity != null,
	(.containers[0] | (.image / ":")[0], .command[-1], .securityContext.readOnlyRootFilesystem))]] == [
	[1, "shared", false, "localhost/orrery", "start", true],
	[0, "existing", false, "localhost/orrery", "start", true],
	[1, "shared", false, "localhost/worker", null, false],
	[5, "other", true, "localhost/orrery", "/usr/bin/orrery", true]]' <"$work/all.json"
helm create "$work/app" >/dev/null
cp -r deploy/helm/orrery "$work/app/charts/"
helm template app "$work/app" --set orrery.enabled=true,global.team=web,orrery.image.repository=x,orrery.server.keysSecret=k |
	kubectl create --dry-run=client -o json -f - | jq -s . |
	expect 'map(select(.kind == "Service").metadata.name) | sort == ["app", "app-orrery", "app-orrery-nodes"]'
helm template "${chart[@]}" --set fullnameOverride=custom >"$work/custom.yaml"
if grep release-name "$work/custom.yaml"; then fail "a name ignores fullnameOverride"; fi
grep -q 'kind: PersistentVolumeClaim' "$work/custom.yaml" || fail "the volume claim template has no kind"
helm install orrery "${chart[@]}" >"$work/helm.log"
kubectl wait pdb/orrery --for 'jsonpath={.status.desiredHealthy}=2' --timeout 2m

# prepare_pod NAME creates the pod's volumes and container description, as a kubelet would. A Service's
# name resolves directly to the pods that it selects.
prepare_pod() {
	local pod volume secret mode items dir path value
	eventually kubectl get pod "$1"
	pod=$(kubectl get pod "$1" -o json | tee "$work/$1.pod")
	while read -r volume mode secret items; do
		dir=$work/$1.$volume
		install -d -m 2775 -g "$(jq .spec.securityContext.fsGroup <<<"$pod")" "$dir"
		[[ $secret != null ]] || continue
		kubectl get secret "$secret" -o json |
			jq -r --argjson items "$items" '.data as $data | $items // (.data | keys | map({key: ., path: .})) | .[] | "\(.path) \($data[.key])"' |
			while read -r path value; do
				base64 -d <<<"$value" >"$dir/$path"
				chmod "$(printf %o "$mode")" "$dir/$path"
			done
	done < <(jq -r '.spec.volumes[] | "\(.name) \((.projected // .secret).defaultMode) "
		+ (.projected.sources[]?.secret // .secret | "\(.name // .secretName) \(.items)")' <<<"$pod")
	expect ".spec.securityContext | \"\(.runAsUser):\(.runAsGroup)\" == \"$user\"" <<<"$pod"
	jq --arg name "$1" --argjson services "$(kubectl get services -o json)" '
		. as $pod | .spec.containers[0]
		| ([.env[]? | {(.name): (.value // (.valueFrom.fieldRef.fieldPath as $path | $pod | getpath($path / ".")))}] | add // {}) as $env
		| [$services.items[] | select($pod.metadata.labels + .spec.selector == $pod.metadata.labels)] as $selecting
		| {
			argv: [.command[], .args[]? | gsub("\\$\\((?<name>\\w+)\\)"; $env[.name])],
			env: [$env | to_entries[] | "\(.key)=\(.value)"],
			names: [
				($selecting[] | select(.metadata.name == $pod.spec.subdomain and .spec.clusterIP == "None" and .spec.publishNotReadyAddresses)
					| "\($name).\(.metadata.name).jobs.svc.cluster.local"),
				($selecting[] | "\(.metadata.name).jobs.svc.cluster.local"),
				$name
			],
			group: $pod.spec.securityContext.fsGroup,
			mounts: [.volumeMounts[] | {source: "\(env.work)/\($name).\(.name)", target: .mountPath, mode: (if .readOnly then "ro" else "rw" end)}]
		}' <<<"$pod" >"$work/$1.json"
}

# probe NAME KIND sends the pod's startup, liveness or readiness probe.
probe() {
	curl -fsSk --noproxy '*' --max-time 10 -o /dev/null \
		"$(jq -r ".spec.containers[0].$2Probe.httpGet | \"\(.scheme)://${address[$1]}:\(.port)\(.path)\"" "$work/$1.pod")"
}
ready() { probe "$1" readiness; }

nodes=(orrery-0 orrery-1 orrery-2)
for name in "${nodes[@]}"; do prepare_pod "$name"; done

step "a node without peers is live but not ready"
start orrery-0
eventually probe orrery-0 startup
probe orrery-0 liveness
if ready orrery-0 2>/dev/null; then fail "orrery-0 is ready without a quorum"; fi
stop TERM orrery-0

form_cluster
inside orrery-0 orrery cluster status --addr https://orrery.jobs.svc.cluster.local:7700

step "enroll an agent"
admin agent join-token create --queues default --uses 10000 --expires-in 90d 2>"$work/join.log" |
	kubectl create secret generic orrery-agent --from-file token=/dev/stdin
admin identity grant workers agent
admin identity grant workers submitter
kubectl create secret generic orrery-worker --from-literal "token=$(admin token create workers --expires-in 365d)"
helm upgrade orrery deploy/helm/orrery --reuse-values --no-hooks -f scripts/containers/testdata/pools.yaml >"$work/helm.log"
kubectl get statefulset orrery -o json | expect '.status.currentRevision == .status.updateRevision'
agent_pod() { kubectl get pods -l "orrery/pool=$1" -o 'jsonpath={.items[0].metadata.name}'; }
eventually agent_pod builtin
agent=$(agent_pod builtin)
prepare_pod "$agent"
[[ $(ls -m "$work/$agent.orrery") == "ca.pem, token" ]] || fail "the agent can read the cluster's keys"
start "$agent"
check_jobs
admin job submit exec --payload '{"argv": ["orrery", "version"], "files": {"input": "text"}}' --wait >"$work/submit.log" 2>&1

step "run a worker with each SDK"
for entry in go:default node:default python:mail; do
	pool=${entry%:*}
	eventually agent_pod "$pool"
	name=$(agent_pod "$pool")
	prepare_pod "$name"
	# This machine's interpreters and libraries stand in for the worker's image.
	printf '%s\n' /lib* /usr "$work"/workers/{app:/app,node:/opt/node,python:/opt/python} |
		jq -Rn --slurpfile spec "$work/$name.json" '$spec[0] | .mounts += [inputs / ":" | {source: first, target: last, mode: "ro"}]' >"$work/$pool.json"
	start "$pool"
	admin job submit "$pool" --queue "${entry#*:}" --payload '{}' --wait >"$work/submit.log" 2>&1
	stop KILL "$pool"
done

. scripts/containers/podmonitor.sh

step "kill all nodes and change every address"
restart_all

step "move one node at a time to a new address"
for name in "${nodes[@]}"; do
	stop TERM "$name"
	start "$name"
	publish_names
	await_cluster
done
check_jobs

step "replace a node that lost its volume"
stop KILL orrery-0
rm -r "$work/orrery-0.data"
prepare_pod orrery-0
start orrery-0
publish_names
await_cluster
check_jobs

step "recover from the loss of two volumes"
stop KILL "${nodes[@]}"
rm -r "$work"/orrery-{1,2}.data
jq '.names = ["recovery"] | .argv = ("orrery cluster recover --data /var/lib/orrery/data --yes" / " ")' "$work/orrery-0.json" >"$work/recovery.json"
start recovery
wait "${parent[recovery]}"
for name in "${nodes[@]}"; do prepare_pod "$name"; done
form_cluster
check_jobs

step "stream a backup out of a pod"
admin backup - >"$work/backup.db.zst"
[[ -s $work/backup.db.zst ]] || fail "the backup is empty"

step "a stopping agent finishes its job"
job=$(admin job submit sleep --payload '{"for": "10s"}' --json | jq -r .id)
job_is() { (admin job show "$job" --json | expect ".state == \"$1\" and (.attempts | length) <= 1"); }
eventually job_is running
stop TERM "$agent"
job_is completed
