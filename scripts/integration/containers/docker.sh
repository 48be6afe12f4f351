# The scenarios on Docker. The functions that take ADMIN call it to run the CLI as an administrator.

# nodes_are_ready ADMIN COUNT
nodes_are_ready() { "$1" cluster status --json | expect "[.members[] | .state == \"ready\" and .voter] | length == $2 and all"; }

# check_jobs ADMIN COUNT runs a job, and checks that COUNT have now completed and that the replicas are identical.
check_jobs() {
	"$1" job submit echo --wait --timeout 1m >/dev/null 2>&1
	"$1" job ls --type echo --state completed --json | expect -s "length == $2"
	"$1" cluster verify >/dev/null
}

# start_dev FLAG... starts a development node, and sets url to its published port.
start_dev() {
	docker run --detach --name "$name" --publish 127.0.0.1::7700 "$@" "$image:1" >/dev/null
	url=http://$(docker port "$name" 7700/tcp)
	eventually curl -fsS --max-time 5 "$url/readyz"
}

# check_dev TOKEN checks that the development node requires the token and runs a job, and removes the node.
check_dev() {
	curl -sS "$url/v1/jobs" | expect '.status == 401'
	ORRERY_TOKEN=$1 timeout 60 orrery job submit echo --wait --addr "$url" >/dev/null
	docker stop "$name" >/dev/null
	docker inspect "$name" | expect '.[0].State.ExitCode == 0'
	docker rm "$name" >/dev/null
}

printed_token() { docker logs "$name" 2>&1 | grep -oP 'ORRERY_TOKEN=\K\S+'; }

scenario_dev() {
	local url token previous=
	token=$(openssl rand -hex 16)
	start_dev --env "ORRERY_TOKEN=$token"
	if [[ $(docker logs "$name" 2>&1) == *"$token"* ]]; then fail "the node prints the supplied token"; fi
	check_dev "$token"
	for _ in 1 2; do
		start_dev
		eventually printed_token
		token=$(printed_token)
		[[ $token != "$previous" ]] || fail "two containers have the same token"
		check_dev "$token"
		previous=$token
	done
}

compose_file=deploy/compose/compose.yaml

compose() {
	KEYS_GID=$(id -g) ORRERY_IMAGE=$image:1 \
		docker-compose --progress quiet --file "$compose_file" --project-directory . --project-name "$name" --profile agents "$@"
}

compose_admin() {
	ORRERY_TOKEN_FILE=orrery-keys/token ORRERY_CA_FILE=orrery-keys/ca.pem \
		timeout 120 orrery --addr https://127.0.0.1:7700,https://127.0.0.1:7710,https://127.0.0.1:7720 "$@"
}

node1_is_unhealthy() { ! compose exec -T node1 "${health_check[@]}"; }

job_matches() { compose_admin job show "$1" --json | expect "$2"; }

# start_slow_job prints the ID of a job that is running, and that finishes within the drain timeout.
start_slow_job() {
	local job
	job=$(compose_admin job submit sleep --payload '{"for": "8s"}' --quiet)
	eventually job_matches "$job" '.state == "running"'
	echo "$job"
}

# check_stop_order NODE... checks that the nodes record a job that finishes during `docker compose down`.
check_stop_order() {
	local job
	step "compose: the agent drains before the nodes stop"
	job=$(start_slow_job)
	compose down
	# Without the agent, the result can come only from before the stop.
	compose up --wait --wait-timeout 180 "$@"
	eventually nodes_are_ready compose_admin $#
	job_matches "$job" '[.attempts[].outcome] == ["completed"]'
	compose up --wait --wait-timeout 180
}

# check_joint_restart stops the node and the agent together, as a reboot does, while two commands finish.
check_joint_restart() {
	local succeeding failing job
	step "compose: commands finish while both containers restart"
	cp "$(command -v busybox)" . # the image has no shell
	echo 'services: {agent: {environment: {ORRERY_EXEC: "true"}, volumes: ["./busybox:/usr/bin/busybox:ro"]}}' >with-exec.yaml
	compose --file with-exec.yaml up --wait --wait-timeout 180
	# Each command prints how often it has started, and finishes once the node is down.
	# shellcheck disable=SC2016 # the command expands it
	local script='echo >>"starts-$0"; while busybox nc -w 1 node 7700 </dev/null; do busybox sleep 0.2; done >/dev/null 2>&1
		busybox wc -l <"starts-$0"; exit "$0"'
	succeeding=$(compose_admin job submit exec --max-attempts 3 --quiet -- busybox sh -c "$script" 0)
	failing=$(compose_admin job submit exec --lease 15s --quiet -- busybox sh -c "$script" 3)
	for job in "$succeeding" "$failing"; do eventually job_matches "$job" '.state == "running"'; done

	compose ps --quiet | xargs -P 2 -n 1 docker stop --time 45 >/dev/null
	compose ps --all --quiet | xargs -P 2 -n 1 docker start >/dev/null
	for job in "$succeeding" "$failing"; do eventually job_matches "$job" '.finished_at != null'; done
	job_matches "$succeeding" '[.attempts[].outcome] == ["completed"] and .result.stdout == "1\n"'
	job_matches "$failing" '[.attempts[].outcome] == ["failed"] and .error.exit_code == 3'
}

scenario_compose() {
	compose_three_nodes
	compose_single_node
}

compose_three_nodes() {
	local health_check
	compose up --wait --wait-timeout 180 node{1,2,3}
	eventually nodes_are_ready compose_admin 3
	curl -sS --cacert orrery-keys/ca.pem https://127.0.0.1:7700/v1/jobs | expect '.status == 401'
	compose_admin agent join-token create --queues default --uses 100 2>/dev/null | install -m 640 /dev/stdin orrery-keys/join-token
	compose up --wait --wait-timeout 180
	check_jobs compose_admin 1

	step "compose: kill the nodes, and replace their containers"
	compose kill node{1,2,3}
	compose up --wait --wait-timeout 180 --force-recreate node{3,2,1}
	eventually nodes_are_ready compose_admin 3
	check_jobs compose_admin 2

	check_stop_order node{1,2,3}

	step "compose: the health check fails without a quorum"
	mapfile -t health_check < <(compose config --format json | jq -r '.services.node1.healthcheck.test[1:][]')
	compose exec -T node1 "${health_check[@]}" >/dev/null
	compose stop agent node2 node3
	compose ps --all --status exited --format json | expect -s 'map(.ExitCode) == [0, 0, 0]'
	eventually node1_is_unhealthy
	compose down --volumes --timeout 0
}

compose_single_node() {
	step "compose: a single node"
	compose_file=deploy/compose/single-node/compose.yaml
	rm orrery-keys/join-token
	compose up --wait --wait-timeout 180 node
	compose ps --format json node | expect '[.Publishers[] | select(.PublishedPort > 0).URL] == ["127.0.0.1"]'
	curl -sS --cacert orrery-keys/ca.pem https://127.0.0.1:7700/v1/jobs | expect '.status == 401'
	# This token enrolls one agent, so the later containers must use the stored key.
	compose exec -T node orrery agent join-token create 2>/dev/null | install -m 640 /dev/stdin orrery-keys/join-token
	compose up --wait --wait-timeout 180
	check_jobs compose_admin 1
	check_stop_order node
	check_joint_restart
	compose down --volumes --timeout 0
}
