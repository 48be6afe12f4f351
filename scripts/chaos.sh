#!/usr/bin/env bash
#
# Tests Orrery's guarantees with real processes. Injects node, network, disk, clock and agent
# faults while clients use the cluster, and then checks the invariants.
# docs/internals/reliability.md describes the faults and invariants.
#
#   scripts/chaos.sh --quick           run for up to 3 minutes (the default)
#   scripts/chaos.sh --soak 20m        inject faults for the given duration
#   scripts/chaos.sh --failover 30     kill 30 leaders and report the failover time
#   scripts/chaos.sh --single          test a single node
#   scripts/chaos.sh --schedules 10000 measure the tick lag of 10,000 schedules, without faults
#   scripts/chaos.sh --sdks            test Python and Node.js handlers that block, fork and crash
#   scripts/chaos.sh --sdks-full       test every such handler with every fault (several minutes)
#   scripts/chaos.sh --trees           interrupt random trees of child jobs on all three SDKs
#   scripts/chaos.sh --push            push jobs through nginx, with restarts, timeouts and cut streams
#   scripts/chaos.sh --backup          delete every node under load, and rebuild from an S3 bucket
#   scripts/chaos.sh --power           cut the power under load, during writes, backups and snapshots (needs root)
#
#   --seed N          repeat the fault plan of an earlier run (every run prints its seed)
#   --faults A,B      inject only these faults
#   --cuts N          number of power cuts for --power (default 100)
#   --lease D         fix the agents' lease, such as 6s (by default it starts at 3s and varies)
#   --net NAME        proxies, or spaces (network namespaces, needs root); by default the seed decides
#   --duration D      duration of the fault phase, or of each of the two rounds of --schedules
#   --keep DIR        where to save the history of a failed run (default chaos-history)
#   --overlay FILE    build with replaced source files (go build -overlay)
#   --program FILE    use this orrery binary instead of building one (--power also reads ORRERY_BINARY)
#   --scenarios RE    run only the matching SDK scenarios, such as 'python-sync.*timeout'
#   --sdk-dir DIR     test the SDKs in this directory, such as another checkout's (default sdk)
#
# As root, each node gets its own file system, which can be frozen, filled or powered off. Without
# root, the run skips those faults and lists them.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

mode=quick seed=0 duration=0 kills=30 cuts=100 schedules=10000 faults='' net='' lease=0 keep=chaos-history overlay='' program='' sdk_dir=$PWD/sdk scenarios=''
while (($# > 0)); do
	case "$1" in
	--quick) mode=quick ;;
	--single) mode=single ;;
	--sdks | --sdks-full | --trees | --push | --backup) mode=${1#--} ;;
	--power) mode=power program=${program:-${ORRERY_BINARY:-}} ;;
	--cuts) cuts=$2 && shift ;;
	--scenarios) scenarios=$2 && shift ;;
	--sdk-dir) sdk_dir=$(cd "$2" && pwd) && shift ;;
	--soak) mode=soak duration=$2 && shift ;;
	--schedules) mode=schedules schedules=$2 && shift ;;
	--failover) mode=failover kills=$2 && shift ;;
	--seed) seed=$2 && shift ;;
	--faults) faults=$2 && shift ;;
	--lease) lease=$2 && shift ;;
	--net) net=$2 && shift ;;
	--duration) duration=$2 && shift ;;
	--keep) keep=$2 && shift ;;
	--overlay) overlay=$2 && shift ;;
	--program) program=$2 && shift ;;
	-h | --help)
		sed -n '3,/^$/s/^# \{0,1\}//p' scripts/chaos.sh
		exit 0
		;;
	*)
		echo "chaos.sh: unknown argument $1; see scripts/chaos.sh --help" >&2
		exit 2
		;;
	esac
	shift
done

# install_sdk_agents DIR copies the Python and Node.js agents and their SDKs to DIR, applies the
# overlay to the copies, and builds the Node.js SDK.
install_sdk_agents() {
	PATH=$(scripts/python-env.sh)/bin:$PATH
	export PYTHONPATH=$1/sdk/python
	mkdir -p "$1/sdk" "$1/node_modules/@orrery-io"
	cp server/chaos/testdata/*.{py,mjs} "$1"
	tar -C "$sdk_dir" --exclude node_modules --exclude dist --exclude __pycache__ -c python/{orrery,tests} node | tar -C "$1/sdk" -x
	[[ -z $overlay ]] || python - "$overlay" "$1" <<-'EOF'
		import json, os, shutil, sys
		for original, replacement in json.load(open(sys.argv[1]))["Replace"].items():
		    if not original.endswith(".go"):
		        shutil.copy(replacement, os.path.join(sys.argv[2], os.path.relpath(os.path.realpath(original))))
	EOF
	[[ $sdk_dir/node/node_modules/.package-lock.json -nt $sdk_dir/node/package-lock.json ]] ||
		(cd "$sdk_dir/node" && npm ci --ignore-scripts --no-audit --no-fund)
	ln -s "$sdk_dir/node/node_modules" "$1/sdk/node"
	(cd "$1/sdk/node" && npm run --silent build)
	ln -s ../../sdk/node "$1/node_modules/@orrery-io/sdk"
	[[ $mode != trees ]] || (cd "$1/sdk/node" && node_modules/.bin/tsc -p test --noCheck)
	ulimit -c 0 # some handlers crash on purpose
}

if [[ $mode == push ]]; then
	PATH=$PATH:/usr/sbin
	if ! command -v nginx >/dev/null; then
		echo "chaos.sh: --push needs nginx; on Debian, install nginx-light" >&2
		exit 2
	fi
fi

export CGO_ENABLED=0
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
if [[ -z $program ]]; then
	program=$tmp/orrery
	go build -trimpath -tags chaos ${overlay:+-overlay "$overlay"} -o "$program" .
fi
program=$(realpath "$program")
# Build the test binary. The test also starts copies of the test binary to act as agents.
go test -c ${overlay:+-overlay "$overlay"} -o "$tmp/chaos.test" ./server/chaos
if [[ $mode == sdks* || $mode == trees ]]; then install_sdk_agents "$tmp/agents"; fi
mkdir -p "$tmp/cluster" "$keep"
keep=$(cd "$keep" && pwd)

if [[ $mode == backup ]]; then
	scripts/tool.sh weed >/dev/null # the test has no network to install it
	export ORRERY_TEST_LONG=1
fi

# If the test hangs, -test.timeout stops the test and the processes that it started.
[[ $mode == backup ]] || cd "$tmp"
status=0
"$tmp/chaos.test" -test.run '^TestChaos$' -test.timeout 4h -chaos "$mode" -seed "$seed" -duration "$duration" \
	-kills "$kills" -cuts "$cuts" -schedules "$schedules" -faults "$faults" -lease "$lease" -net "$net" -binary "$program" -keep "$keep" \
	-folder "$tmp/cluster" -sdk-agents "$tmp/agents" -scenarios "$scenarios" || status=$?
rmdir --ignore-fail-on-non-empty "$keep" 2>/dev/null || true
exit $status
