# The scenarios under load. A web client for each SDK enqueues jobs through nginx, HAProxy and the Service,
# and a worker for each SDK runs them. ledger.jq checks what they have recorded.

# add_libraries FILE... copies the shared libraries that the files need into the application's image.
add_libraries() {
	local library
	for library in $(ldd "$@" | grep -oP '\s\K/\S+(?= \()' | grep -v "^$PWD/" | sort -u); do
		if [[ $library == */ld-* ]]; then install -D "$library" "app$library"; else install -D "$library" "app/lib/${library##*/}"; fi
	done
}

build_application() {
	cp "$(command -v nginx)" "$(command -v haproxy)" "$(command -v cat)" app/bin
	local extensions
	mapfile -t extensions < <(find app/python/lib/python3* -name '*.so')
	add_libraries app/bin/* app/python/bin/python "${extensions[@]}"
	chmod -R a+rX app
	tar -c -C app . | docker import --change 'ENV PATH=/bin:/python/bin' --change 'WORKDIR /app' - "$image:app" >/dev/null
	docker save "$image:app" | $LOAD_IMAGE >/dev/null
}

# render NAME prints NAME.yaml from testdata, with this run's names.
render() { sed "s|IMAGE|$image|g; s|NAMESPACE|$name|g" "containers/testdata/$1.yaml"; }

# deploy NAME ARGUMENT... starts a command in the application's image, with a Service of the same name.
deploy() { render deployment | sed "s|NAME|$1|g; s|COMMAND|$(jq -cn '$ARGS.positional' --args -- "${@:2}")|" | kubectl create -f - >/dev/null; }

start_load() {
	local i
	step "start the proxies, workers and web clients"
	build_application
	admin identity grant application agent >/dev/null
	admin identity grant application submitter >/dev/null
	token=$(admin token create application 2>/dev/null)
	store_token application "$token"
	kubectl create secret generic proxy --from-file containers/testdata/nginx.conf --from-file containers/testdata/haproxy.cfg \
		--from-file proxy.pem=<(cat proxy.crt proxy.key) >/dev/null
	# The proxies use a fixed address for each of the first three nodes, whether or not it is ready.
	for i in 0 1 2; do
		jq -n --arg i "$i" '{apiVersion: "v1", kind: "Service", metadata: {name: "node-\($i)"},
			spec: {selector: {"statefulset.kubernetes.io/pod-name": "orrery-\($i)"}, publishNotReadyAddresses: true, ports: [{port: 7700}]}}'
	done | kubectl create -f - >/dev/null
	deploy ledger node ledger.mjs
	deploy nginx nginx -e stderr -c /etc/test/nginx.conf
	deploy haproxy haproxy -W -f /etc/test/haproxy.cfg
	render workers >workers.yaml
	upgrade orrery --values workers.yaml
	check_firewall
	deploy web-go /app/app web
	deploy web-python python app.py
	deploy web-node node app.mjs web
	eventually clients_work_since "$EPOCHSECONDS"
	: >phases.json
}

check_firewall() {
	[[ ${FIREWALL-} != none ]] || return 0
	kubectl exec deployment/ledger -- node -e 'net.connect(7700, process.argv[1], () => process.exit(1)); setTimeout(process.exit, 2000)' \
		"$(kubectl get pod orrery-0 -o 'jsonpath={.status.podIP}')" || fail "the cluster does not drop direct connections to the nodes"
}

enqueues() { kubectl logs --selector 'app in (web-go, web-python, web-node)' --tail "$1" | grep '^{"key"'; }

clients_work_since() { enqueues 30 | expect -s "map(select(.job and .start > $1) | .key / \"-\" | .[:2]) | unique | length == 9"; }

no_jobs() { admin job ls --state "$1" --type work --json | expect -s 'length == 0'; }

pods_are_ready() {
	kubectl get pods -o json | expect '[.items[] | (.metadata.deletionTimestamp | not), .status.containerStatuses[0].ready] | all'
}

# phase KIND COMMAND... runs an operation, waits until everything works again, and records the period for ledger.jq.
phase() {
	local start=$EPOCHREALTIME
	"${@:2}"
	eventually pods_are_ready
	eventually nodes_are_ready admin 3
	eventually clients_work_since "$EPOCHSECONDS"
	echo "{\"name\": \"$scenario\", \"kind\": \"$1\", \"start\": $start, \"end\": $EPOCHREALTIME}" >>phases.json
	kubectl get pods -o json | jq '[.items[] | select(.status.containerStatuses[0].restartCount > 0).metadata.name]' | expect 'length == 0'
}

check_ledger() {
	step "check the ledger"
	enqueues -1 >enqueues.json
	kubectl delete deployment web-{go,python,node} --cascade=foreground >/dev/null
	eventually no_jobs pending,running
	admin job ls --type work --limit 0 --json >jobs.json
	kubectl logs deployment/ledger >events.json
	jq -nr -f containers/ledger.jq --slurpfile phases phases.json --slurpfile enqueues enqueues.json \
		--slurpfile jobs jobs.json --slurpfile events events.json | tee ledger.txt
	if grep -q ^VIOLATION ledger.txt; then fail "the ledger has violations"; fi
}

node_pods() { kubectl get pods orrery-{0,1,2} -o 'jsonpath={.items[*].metadata.uid}'; }

# A node that discards its database fetches the leader's, and becomes ready all the same. Only its log shows the loss.
nodes_kept_their_data() {
	local pod
	for pod in orrery-{0,1,2}; do
		kubectl logs "$pod" | expect -Rs 'test("node started") and (test("quarantine|this is a new node") | not)'
	done
}

roll_everything() {
	# Each worker also moves to another route, so that more combinations are tested.
	sed 's|//nginx:8443|//@|; s|//haproxy:8443|//nginx:8443|; s|//orrery:7700|//haproxy:8443|; s|//@|//orrery:7700|' workers.yaml >moved.yaml
	upgrade orrery --set-string image.tag=2 --values moved.yaml
	kubectl get pods orrery-{0,1,2} -o json | expect '[.items[].spec.containers[0].image | endswith(":2")] | all'
	nodes_kept_their_data
}

scale_up_and_down() {
	local before
	before=$(node_pods)
	upgrade orrery --set server.replicas=5,agentDefaults.replicas=2
	eventually nodes_are_ready admin 5
	if upgrade orrery --set server.replicas=3 2>/dev/null; then fail "Helm stops nodes that are still voters"; fi
	# Follow the instructions in the hook's log.
	kubectl logs job/orrery-check-replicas-see-log | grep '^ *kubectl ' | bash -e >/dev/null
	upgrade orrery --set server.replicas=3,agentDefaults.replicas=1
	[[ $(node_pods) == "$before" ]] || fail "scaling replaced the remaining nodes"
}

has_token() { [[ $(kubectl exec "deployment/$1" -- cat "$2") == "$token" ]]; }

rotate_token() {
	local old=$token sdk
	token=$(admin token create application 2>/dev/null)
	store_token application "$token"
	kubectl annotate pods --all --overwrite "rotated=$EPOCHSECONDS" >/dev/null # makes the kubelet update the files now
	for sdk in go python node; do
		eventually has_token "web-$sdk" /etc/test/token
		eventually has_token "orrery-agent-$sdk" /etc/orrery/token
	done
	admin token revoke "$old" >/dev/null
	sleep 20 # longer than a lease
}

pools_report_503() {
	# shellcheck disable=SC2016 # jq variables
	kubectl get events -o json | expect --argjson pods "$(kubectl get pods --selector broken -o json)" '
		[.items[] | select(.message | contains("statuscode: 503")).involvedObject.name] as $unready
		| $pods.items | length == 4 and all(.metadata.name | IN($unready[]))'
}

break_agents() {
	local pool flags=()
	for pool in builtin go python node; do
		flags+=(--set-json "agents.$pool.extraEnv=[{\"name\": \"ORRERY_ADDR\", \"value\": \"https://nowhere:7700\"}]")
	done
	if upgrade orrery "${flags[@]}" --set agentDefaults.podLabels.broken=address --timeout 30s 2>/dev/null; then
		fail "the upgrade succeeded although no new agent can connect"
	fi
	eventually pools_report_503
	helm rollback orrery --wait >/dev/null
}

replace_volume() {
	kubectl delete pvc data-orrery-1 --wait=false >/dev/null
	kubectl delete pod orrery-1 >/dev/null
	eventually nodes_are_ready admin 3
	admin cluster verify >/dev/null
}

stop_and_start() {
	local workers=(deployment/orrery-agent-{builtin,go,python,node}) proxies=(deployment/{nginx,haproxy})
	kubectl scale --replicas 0 "${workers[@]}" >/dev/null
	eventually pods_are_gone app.kubernetes.io/component=agent
	kubectl scale --replicas 0 statefulset/orrery "${proxies[@]}" >/dev/null
	eventually pods_are_gone app.kubernetes.io/component=server
	sleep 10
	kubectl scale --replicas 1 "${workers[@]}" "${proxies[@]}" >/dev/null
	kubectl scale --replicas 3 statefulset/orrery >/dev/null
	eventually nodes_are_ready admin 3
	nodes_kept_their_data
}

# freeze_leader sends the signals from a pod that shares the machine's processes, because PID 1 cannot be stopped from its own container.
freeze_leader() {
	local address machine
	address=$(admin cluster status --json | jq -r '.members[] | select(.leader).address')
	machine=$(kubectl get pod "${address%%.*}" -o 'jsonpath={.spec.nodeName}')
	kubectl create namespace "$name-host" >/dev/null
	eventually kubectl -n "$name-host" run freeze --image "$image:app" --restart Never \
		--overrides "{\"spec\": {\"hostPID\": true, \"nodeName\": \"$machine\", \"securityContext\": {\"runAsUser\": 65532}}}" \
		-- node freeze.mjs "--advertise=$address" 25
	kubectl -n "$name-host" wait pod/freeze --for 'jsonpath={.status.phase}=Succeeded' --timeout 2m >/dev/null
}

scenario_upgrade() { phase rolling roll_everything; }
scenario_scale() { phase rolling scale_up_and_down; }
scenario_token() { phase rolling rotate_token; }
scenario_unconnected() { phase rolling break_agents; }
scenario_volume() { phase rolling replace_volume; }
scenario_restart() { phase outage stop_and_start; }
scenario_freeze() { phase fault freeze_leader; }
