#!/usr/bin/env bash
#
# Tests a node from outside, with tools that know only api/openapi.json.
#
#   scripts/integration/openapi/openapi.sh                        run all three checks
#   scripts/integration/openapi/openapi.sh admin [OPTION...]      Schemathesis, as the administrator
#   scripts/integration/openapi/openapi.sh narrowed [OPTION...]   Schemathesis, with a narrowed role
#   scripts/integration/openapi/openapi.sh java                   a client from OpenAPI Generator
#
# The options go to Schemathesis, such as --seed 2 --max-examples 200.
#
# Generated requests can name any URL, path or command. Each check therefore gets a new node, whose
# network has only a loopback interface and whose root directory has only its own files. Only the Java
# check starts an agent.
#
# Needs Linux with user namespaces, Java 25 and Maven.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
here=$PWD/scripts/integration/openapi
document=$PWD/api/openapi.json
generator_version=7.27.0

# start_node starts a node in the current directory, and waits until it is ready.
start_node() {
	ip link set lo up
	export ORRERY_ADDR=http://127.0.0.1:7700 ORRERY_TOKEN
	ORRERY_TOKEN=$(head -c 24 /dev/urandom | base64)

	mkdir root
	cp "$ORRERY_BINARY" root/orrery
	(
		umask 077
		echo "$ORRERY_TOKEN" >root/token
		"$ORRERY_BINARY" secret keygen >root/secrets.key
	)
	env -i "$(command -v chroot)" root /orrery server --data /data --memory 1GB \
		--token-file /token --secrets-key-file /secrets.key 2>node.log >&2 &
	wait_until_ready
}

wait_until_ready() {
	curl --fail --silent --output /dev/null --retry 60 --retry-delay 1 --retry-all-errors "$ORRERY_ADDR/readyz"
}

# fuzz TOKEN MIN_OPERATIONS [OPTION...]
fuzz() {
	cp "$here/schemathesis.toml" .
	FUZZ_TOKEN=$1 "$python" -B "$here/fuzz.py" "$2" "$document" "${@:3}"
}

check_admin() { fuzz "$ORRERY_TOKEN" 150 "$@"; }

check_narrowed() {
	local token
	"$ORRERY_BINARY" identity grant narrowed operator --queue fuzz --type fuzz --workflow fuzz
	token=$("$ORRERY_BINARY" token create narrowed)
	fuzz "$token" 60 "$@"
}

check_java() {
	"$ORRERY_BINARY" agent start 2>agent.log &
	java -classpath "$work/client/target/classes:$work/client/target/dependency/*" "$here/Jobs.java"
}

# The script runs itself again as process 1 of new namespaces. The node is killed when it exits.
if [[ ${1-} == --isolated && $$ == 1 ]]; then
	cd "$(mktemp -d -p "$work")"
	trap 'grep -Ev "^node ready| level=(INFO|WARN) " node.log | tail -n 100 || true' EXIT
	start_node
	"check_$2" "${@:3}"
	wait_until_ready
	exit
fi

export work python ORRERY_BINARY
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
if [[ -z ${ORRERY_BINARY-} ]]; then
	ORRERY_BINARY=$work/orrery
	CGO_ENABLED=0 go build -o "$ORRERY_BINARY" .
fi
ORRERY_BINARY=$(realpath "$ORRERY_BINARY")

install_schemathesis() {
	python=$work/venv/bin/python
	if [[ -x $python ]]; then return; fi
	"$(scripts/python-env.sh)/bin/python" -m venv "$work/venv"
	"$python" -m pip install --quiet --disable-pip-version-check --requirement "$here/requirements.txt"
}

build_java_client() {
	local maven=(mvn --quiet --batch-mode) plugin=org.apache.maven.plugins:maven-dependency-plugin:3.11.0
	"${maven[@]}" "$plugin:copy" -Dartifact="org.openapitools:openapi-generator-cli:$generator_version" -DoutputDirectory="$work"

	# docs/reference/http-api.md recommends this option.
	java -Dlog.level=warn -jar "$work/openapi-generator-cli-$generator_version.jar" generate -g java -i "$document" -o "$work/client" \
		-p disallowAdditionalPropertiesIfNotPresent=false
	"${maven[@]}" --file "$work/client" compile "$plugin:copy-dependencies"
}

run_check() {
	case $1 in
	admin | narrowed) install_schemathesis ;;
	java) build_java_client ;;
	*) echo "openapi.sh: unknown check $1; use admin, narrowed or java" >&2 && exit 2 ;;
	esac
	timeout --foreground --signal KILL 30m unshare --map-root-user --net --pid --kill-child "$here/openapi.sh" --isolated "$@"
}

if (($# > 0)); then
	run_check "$@"
else
	for check in java admin narrowed; do run_check "$check"; done
fi
