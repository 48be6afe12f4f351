#!/usr/bin/env bash
# Collects a report from four machines, one of which is offline.
# shellcheck source=examples/fleet.sh
source "$(dirname "${BASH_SOURCE[0]}")/../fleet.sh"

# machine ID ZONE VERSION LOG_LINE... starts an agent and creates the files to collect.
machine() {
	start_agent "$1" --system --label env=prod --label "zone=$2"
	echo "$3" >"$FLEET/$1/version"
	printf '%s\n' "${@:4}" >"$FLEET/$1/app.log"
}

echo "== Starting four machines, and switching off db-2"
machine web-1 east 2.0 "INFO started"
machine web-2 west 2.1 "ERROR timeout" "INFO retrying" "ERROR timeout"
machine db-1 east 16.4 "ERROR disk full"
machine db-2 west 16.4 "INFO started"
stop_agent db-2

echo "== Collecting"
orrery workflow apply -f collect.yaml
orrery workflow run collect --wait | tee "$FLEET/report.json"
