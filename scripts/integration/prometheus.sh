#!/usr/bin/env bash
#
# Tests the alert rules in deploy/ with promtool. Then runs the rules and every query of the Grafana
# dashboard on a real Prometheus server that scrapes three nodes.
#
# The script uses the installed prometheus and promtool. On Debian and Ubuntu, it unpacks missing ones
# into a temporary directory. It does not use conda-forge, whose package lacks promtool.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
export CGO_ENABLED=0

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
PATH=$PATH:$work/usr/bin

for program in prometheus promtool; do
	if command -v $program >/dev/null; then continue; fi
	if ! (cd "$work" && apt-get -qq download $program && dpkg-deb -x "$program"_*.deb .); then
		echo "prometheus.sh: $program is missing; install it, or run apt-get update so that it can be downloaded" >&2
		exit 1
	fi
done

promtool check rules deploy/prometheus/orrery.rules.yml
promtool test rules deploy/prometheus/orrery.rules.test.yml

if [[ -z ${ORRERY_BINARY-} ]]; then
	ORRERY_BINARY=$work/orrery
	go build -o "$ORRERY_BINARY" .
fi
ORRERY_BINARY=$(realpath "$ORRERY_BINARY") ORRERY_TEST_PROMETHEUS=$(command -v prometheus) go test -count 1 ./deploy "$@"
