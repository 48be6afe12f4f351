# Runs the services of the Compose file, as resolved by Docker Compose.

. scripts/containers/runtime.sh

deploy/create-keys.sh "$work/orrery-keys"
chgrp 1000 "$work"/orrery-keys/*
config=$(KEYS_GID=1000 docker-compose -f deploy/compose/compose.yaml --project-directory "$work" --profile agents config --format json)
for volume in $(jq -r '.volumes | keys[]' <<<"$config"); do cp -a "$work/rootfs/var/lib/orrery" "$work/$volume.volume"; done
for name in $(jq -r '.services | keys[]' <<<"$config"); do
	mkdir -m 1777 "$work/$name.tmp"
	jq --arg name "$name" --argjson image "$image" '.secrets as $secrets | .services[$name] | {
		argv: ($image.Entrypoint + .command),
		env: [.environment | to_entries[] | "\(.key)=\(.value)"],
		names: [$name],
		group: .group_add[0],
		mounts: [
			(.volumes[]? | {source: "\(env.work)/\(.source).volume", target, mode: "rw"}),
			(.tmpfs[] | {source: "\(env.work)/\($name).tmp", target: ., mode: "rw"}),
			(.secrets[] | {source: $secrets[.source].file, target: "/run/secrets/\(.source)", mode: "ro"})
		]}' <<<"$config" >"$work/$name.json"
done

nodes=(node1 node2 node3)
mapfile -t health_check < <(jq -r '.services.node1.healthcheck.test[1:][]' <<<"$config")
ready() { inside "$1" "${health_check[@]}"; }
form_cluster

step "enroll an agent"
admin agent join-token create 2>"$work/join.log" | install -m 640 -g 1000 /dev/stdin "$work/orrery-keys/join-token"
start agent
check_jobs

step "restart each node at another node's address"
restart_all "${address[node2]}" "${address[node3]}" "${address[node1]}"

step "the health check fails without a quorum"
stop TERM agent node2 node3
unhealthy() { ! ready node1; }
eventually unhealthy
stop TERM node1
