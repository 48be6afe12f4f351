#!/usr/bin/env bash
#
# Runs Celery's own task and canvas integration tests with Redis as the broker, and then with Orrery.
# Fails unless 99% of the tests that pass on Redis also pass on Orrery. Results are stored in Redis
# both times. Needs redis-server or micromamba.
#
#   scripts/integration/applications/celery.sh [FLAGS] [PYTEST_ARGUMENT...]
#
#   --broker redis|orrery   run only one side; Orrery is compared with the saved outcomes of Redis
#   --out DIRECTORY         where to save outcomes and logs (default: in your cache directory)

set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
packages=scripts/integration/applications/celery/requirements.txt
version=$(sed -n 's/^celery==//p' "$root/$packages")

fail() {
	echo "celery.sh: $1" >&2
	exit 1
}

brokers=(redis orrery)
out=${XDG_CACHE_HOME:-$HOME/.cache}/orrery/celery-$version
while [[ ${1-} == --broker || ${1-} == --out ]]; do
	case "$1 ${2-}" in
	"--broker redis" | "--broker orrery") brokers=("$2") ;;
	"--out "?*) out=$2 ;;
	*) fail "usage: celery.sh [--broker redis|orrery] [--out DIRECTORY] [PYTEST_ARGUMENT...]" ;;
	esac
	shift 2
done

[[ ${brokers[0]} == redis || -e $out/redis.outcomes ]] || fail "$out has no outcomes to compare with; run with --broker redis first"
bin=$("$root/scripts/python-env.sh" "$packages")/bin
mkdir -p "$out"
out=$(realpath "$out")

work=$(mktemp -d)
groups=()
stop_all() {
	for pid in ${groups[@]+"${groups[@]}"}; do kill -KILL -- "-$pid" || true; done
	wait
	groups=()
} 2>/dev/null
trap 'stop_all; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

if ! command -v redis-server >/dev/null; then
	command -v micromamba >/dev/null || fail "redis-server is missing; install it or micromamba"
	micromamba create --yes --prefix "$work/redis" --channel conda-forge redis-server >/dev/null
	PATH=$PATH:$work/redis/bin
fi

# spawn COMMAND... uses a process group, so that stop_all also stops the worker's pool.
spawn() {
	set -m
	"$@" </dev/null &
	groups+=($!)
	set +m
}

free_port() { "$bin/python" -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'; }

# await LOG COMMAND... waits up to a minute for a server's readiness check to succeed.
await() {
	local deadline=$((SECONDS + 60))
	until "${@:2}" &>/dev/null; do
		((SECONDS < deadline)) || fail "a server did not start; see $1"
		sleep 0.2
	done
}

start_redis() {
	REDIS_PORT=$(free_port)
	spawn redis-server --bind 127.0.0.1 --port "$REDIS_PORT" --save '' >"$out/redis-server.log" 2>&1
	await "$out/redis-server.log" redis-cli -p "$REDIS_PORT" ping
	export REDIS_HOST=127.0.0.1 REDIS_PORT TEST_BACKEND=redis://127.0.0.1:$REDIS_PORT TEST_BROKER=redis://127.0.0.1:$REDIS_PORT
}

start_orrery() {
	local address
	address=127.0.0.1:$(free_port)
	spawn "$binary" server --data "$work/data" --http "$address" >"$out/orrery-server.log" 2>&1
	await "$out/orrery-server.log" curl --fail --max-time 2 --noproxy '*' "http://$address/readyz"
	export TEST_BROKER=orrery://$address
}

binary=$(realpath "${ORRERY_BINARY:-$work/orrery}")
if [[ -z ${ORRERY_BINARY-} && ${brokers[*]} == *orrery ]]; then CGO_ENABLED=0 go -C "$root" build -o "$binary" .; fi

# Only Celery's sdist contains the tests. Unpack nothing else, so that they import the installed Celery.
cd "$work"
"$bin/python" -m pip download --quiet --no-deps --no-binary celery "celery==$version"
tar -xf "celery-$version.tar.gz" --strip-components 1 "celery-$version"/{t,pyproject.toml}
unset ORRERY_NAMESPACE ORRERY_TOKEN ORRERY_TOKEN_FILE CELERY_BROKER_URL CELERY_RESULT_BACKEND
export PYTHONPATH=$root/sdk/python:$root/scripts/integration/applications/celery PYTHONDONTWRITEBYTECODE=1

for broker in "${brokers[@]}"; do
	plugins=(-p outcomes -p celery.contrib.pytest)
	start_redis
	if [[ $broker == orrery ]]; then
		start_orrery
		plugins+=(-p orrery.celery)
		# Only the outcomes of Redis accumulate, so that a run with -k keeps the rest of the baseline.
		: >"$out/orrery.outcomes"
	fi

	echo "running the tests on $broker; the output is in $out/$broker.log"
	spawn timeout --foreground --kill-after 10 1h "$bin/python" -u -m pytest -v --tb=short "${plugins[@]}" \
		--outcomes "$out/$broker.outcomes" t/integration/test_{tasks,canvas}.py "$@" >"$out/$broker.log" 2>&1
	status=0
	wait $! || status=$?
	stop_all
	tail -n 1 "$out/$broker.log"
	# Status 1 means that some tests failed, which the comparison decides on.
	((status <= 1)) || fail "pytest exited with status $status; see $out/$broker.log"
done

if [[ ${brokers[*]} == *orrery ]]; then "$bin/python" -m outcomes "$out/redis.outcomes" "$out/orrery.outcomes"; fi
