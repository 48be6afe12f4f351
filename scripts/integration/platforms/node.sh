# The node for scripts/integration/platforms/smoke.sh and scripts/integration/platforms/platforms.sh.

unset ORRERY_ADDR ORRERY_NAMESPACE ORRERY_TOKEN ORRERY_TOKEN_FILE
node_pid=

# start_node DIR COMMAND... starts a node on a free port, and exports its address as ORRERY_ADDR.
start_node() {
	local dir=$1 deadline=$((SECONDS + 120))
	shift
	mkdir "$dir"
	"$@" dev --data "$dir/data" --http 127.0.0.1:0 >"$dir/log" 2>&1 &
	node_pid=$!
	until ORRERY_ADDR=$(grep -sEo -m 1 'http://127\.0\.0\.1:[0-9]+' "$dir/log"); do
		if ((SECONDS > deadline)) || ! kill -0 "$node_pid"; then
			cat "$dir/log" >&2
			return 1
		fi
		sleep 0.2
	done
	export ORRERY_ADDR
}

stop_node() {
	if [[ -n $node_pid ]] && kill "$node_pid"; then wait "$node_pid" || true; fi
	node_pid=
	unset ORRERY_ADDR
}
