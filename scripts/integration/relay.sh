#!/usr/bin/env bash
#
# Tests orrery-relay and the SDKs' outbox helpers against real PostgreSQL, Redis, RabbitMQ and Kafka servers.
#
#   scripts/integration/relay.sh              run all the tests
#   scripts/integration/relay.sh COMMAND...   run a command while the servers are up, for example:
#                                 scripts/integration/relay.sh go -C sdk/relay test -v -run Kills/redis
#
# The script uses the installed servers, and gets missing ones from conda-forge with micromamba. The
# servers run on loopback ports with temporary data, and stop when the script exits. To start only some
# of them, list them in ORRERY_TEST_SERVERS.
#
# Apache Kafka comes from Maven Central. If you leave it out, the Kafka tests use franz-go's kfake, or
# your own broker if you set ORRERY_TEST_KAFKA to its host:port.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
export CGO_ENABLED=0

work=$(mktemp -d)
servers=()
finish() {
	trap '' INT TERM
	if [[ -e $work/postgres/postmaster.pid ]]; then as_postgres "$pg_ctl" stop -s -D "$work/postgres" -m immediate || true; fi
	for pid in ${servers[@]+"${servers[@]}"}; do kill -KILL -- "-$pid" || true; done
	wait
	rm -rf "$work"
} 2>/dev/null
trap finish EXIT
trap 'exit 130' INT TERM

# require PROGRAM PACKAGE puts a program on the PATH.
require() {
	if command -v "$1" >/dev/null; then return; fi
	if ! command -v micromamba >/dev/null; then
		echo "relay.sh: $1 is missing; install micromamba, or your system's $2 package" >&2
		exit 1
	fi
	echo "installing $2"
	micromamba create --yes --prefix "$work/packages/$2" --channel conda-forge "$2" >/dev/null
	PATH=$PATH:$work/packages/$2/bin
}

listening() { (: <>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# next_port sets $port to an unused port below the range that the Go tests use.
port=$((10000 + RANDOM % 1900))
next_port() { while listening $((++port)); do :; done; }

# launch NAME COMMAND... runs a server in its own process group.
launch() {
	set -m
	"${@:2}" </dev/null >"$work/$1.log" 2>&1 &
	servers+=($!)
	set +m
}

# await NAME PID PORT waits until a server listens.
await() {
	local deadline=$((SECONDS + 300))
	until listening "$3"; do
		if ((SECONDS > deadline)) || ! kill -0 "$2" 2>/dev/null; then
			tail -n 30 "$work/$1.log" >&2
			echo "relay.sh: $1 did not start" >&2
			exit 1
		fi
		sleep 0.2
	done
}

# start NAME COMMAND... launches a server, and waits until it listens on $port.
start() {
	launch "$@"
	await "$1" $! "$port"
}

# as_postgres COMMAND... drops root privileges, because PostgreSQL refuses to run with them.
as_postgres() (
	cd "$work"
	if ((EUID == 0)); then setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups "$@"; else "$@"; fi
)

start_postgres() {
	require pg_ctl postgresql
	pg_ctl=$(command -v pg_ctl)
	next_port
	mkdir "$work/postgres"
	if ((EUID == 0)); then chmod 711 "$work" && chown nobody "$work/postgres"; fi
	as_postgres "$pg_ctl" init -s -D "$work/postgres" -o '-U postgres -A trust -E UTF8 --no-locale --no-sync'
	as_postgres "$pg_ctl" start -s -D "$work/postgres" -l "$work/postgres/log" -o "-h 127.0.0.1 -p $port -k ''"
	export ORRERY_TEST_POSTGRES=postgres://postgres@127.0.0.1:$port/postgres
}

start_redis() {
	require redis-server redis-server
	next_port
	start redis redis-server --bind 127.0.0.1 --port "$port" --dir "$work" --appendonly yes --requirepass secret --enable-debug-command local
	export ORRERY_TEST_REDIS=redis://:secret@127.0.0.1:$port
}

start_rabbitmq() {
	require rabbitmq-server rabbitmq-server
	# Start Erlang's port mapper here. Otherwise RabbitMQ starts it as a daemon that outlives the script.
	next_port
	export ERL_EPMD_PORT=$port ERL_EPMD_ADDRESS=127.0.0.1
	start epmd epmd
	next_port
	local distribution=$port
	next_port
	start rabbitmq env HOME="$work" RABBITMQ_NODENAME=relay@localhost RABBITMQ_NODE_IP_ADDRESS=127.0.0.1 \
		RABBITMQ_NODE_PORT="$port" RABBITMQ_DIST_PORT="$distribution" RABBITMQ_MNESIA_BASE="$work/rabbitmq" \
		RABBITMQ_LOG_BASE="$work" RABBITMQ_ENABLED_PLUGINS_FILE="$work/plugins" RABBITMQ_CONFIG_FILE="$work/rabbitmq" \
		RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS='-kernel inet_dist_use_interface {127,0,0,1}' rabbitmq-server
	export ORRERY_TEST_RABBITMQ=amqp://guest:guest@127.0.0.1:$port
}

# run_kafka ID formats a broker's storage and runs the broker. It restarts the broker after a SIGKILL.
run_kafka() {
	local dir=$work/kafka status=137
	local java=(java -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp "$(<"$dir/classpath")")
	"${java[@]}" kafka.tools.StorageTool format --config "$dir/$1.properties" --cluster-id b3JyZXJ5LXJlbGF5LXRlcw \
		--add-scram 'SCRAM-SHA-256=[name=relay,password=p/w]' --add-scram 'SCRAM-SHA-512=[name=relay,password=p/w]'
	while ((status == 137)); do
		"${java[@]}" kafka.Kafka "$dir/$1.properties" &
		echo $! >"$dir/$1.pid"
		wait $! && status=0 || status=$?
	done
}

# start_kafka starts three brokers that are also the KRaft controllers. Each has a plaintext port, and
# one that requires TLS and SCRAM.
start_kafka() {
	require mvn maven
	require openssl openssl
	local dir=$work/kafka id plain=() secure=() controller=() pids=()
	mkdir "$dir"
	mvn --batch-mode --quiet --file scripts/integration/kafka/pom.xml -Dmdep.outputFile="$dir/classpath" \
		org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath
	openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=kafka -addext subjectAltName=IP:127.0.0.1 \
		-keyout "$dir/key.pem" -out "$dir/ca.pem" 2>/dev/null
	cat "$dir/key.pem" "$dir/ca.pem" >"$dir/keystore.pem"

	for id in 0 1 2; do
		next_port && plain+=("$port")
		next_port && secure+=("$port")
		next_port && controller+=("$port")
	done
	for id in 0 1 2; do
		cat scripts/integration/kafka/server.properties - >"$dir/$id.properties" <<-EOF
			node.id=$id
			log.dirs=$dir/$id
			listeners=PLAINTEXT://127.0.0.1:${plain[id]},SASL_SSL://127.0.0.1:${secure[id]},CONTROLLER://127.0.0.1:${controller[id]}
			controller.quorum.voters=0@127.0.0.1:${controller[0]},1@127.0.0.1:${controller[1]},2@127.0.0.1:${controller[2]}
			ssl.keystore.location=$dir/keystore.pem
		EOF
		launch "kafka-$id" run_kafka "$id"
		pids+=($!)
	done
	for id in 0 1 2; do await "kafka-$id" "${pids[id]}" "${plain[id]}"; done

	export ORRERY_TEST_KAFKA=127.0.0.1:${plain[0]} ORRERY_TEST_KAFKA_TLS=127.0.0.1:${secure[0]} ORRERY_TEST_KAFKA_DIR=$dir
}

# Debian installs the programs in these directories. Its wrappers on the PATH control system services.
for dir in /usr/lib/postgresql/*/bin /usr/lib/rabbitmq/bin; do PATH=$dir:$PATH; done
for server in ${ORRERY_TEST_SERVERS:-postgres redis rabbitmq kafka}; do "start_$server"; done

if [[ -z ${ORRERY_BINARY-} ]]; then
	export ORRERY_BINARY=$work/orrery
	go build -o "$ORRERY_BINARY" .
fi
export ORRERY_TEST_LONG=1
if (($# > 0)); then
	"$@"
	exit
fi
go -C sdk/relay test -v -count 1 -timeout 45m
python=$(scripts/python-env.sh sdk/python/requirements-outbox.txt)/bin/python
(cd sdk/python && PYTHONPATH=$PWD:$PWD/tests "$python" -m pytest -q tests/test_outbox.py tests/test_django*.py)
(cd sdk/node && npm ci --ignore-scripts --no-audit --no-fund && npm run --silent check && node --test test/dist/outbox.test.js)
