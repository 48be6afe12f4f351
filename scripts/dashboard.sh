#!/usr/bin/env bash
#
# Checks the types, lint rules and formatting of the dashboard (httpapi/dashboard), and then tests
# its pages in a browser against a real cluster. Needs Node.js 26 or later with npm, and Chromium.
# Number fields are also tested in Firefox, if firefox-esr is installed or ORRERY_FIREFOX has its path.
#
#   scripts/dashboard.sh                     run all checks and tests
#   scripts/dashboard.sh --run RE            run only the browser tests whose names match RE
#   scripts/dashboard.sh --screenshots DIR   save a screenshot of each page in both themes and at two
#                                            widths; with docs/images, refresh the images there
#   scripts/dashboard.sh --simulated [SEED]  visit every page on a state from server/simulation (on
#                                            four states with ORRERY_TEST_LONG=1)
#   scripts/dashboard.sh --static            run only the checks that need no browser
#   scripts/dashboard.sh --vendor            copy the third-party modules in package.json to web/vendor
#   scripts/dashboard.sh --lists             time each list page with a million jobs and 10,000 agents
#   scripts/dashboard.sh --scale             measure each page with 10 million jobs, 100,000 schedules
#                                            and 10,000 agents (10 minutes)
#   scripts/dashboard.sh --live              measure the memory of open tabs for an hour at 1,000 events/s
#
# --lists, --scale and --live need Linux and an idle machine. They print each measurement next to its limit,
# and fail if a limit is exceeded. They accept --jobs N, --schedules N, --agents N, --nodes 3,
# --minutes N (for --live), --pages A,B and --dir DIR (the data directory).
#
# ORRERY_BINARY is the binary to test. It is built if the variable is not set. With
# ORRERY_FROM_DISK=1, the browser loads scripts and styles from the working tree, so you do not
# need to rebuild after each change.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

if ! command -v npm >/dev/null || (($(node -p 'process.versions.node.split(".")[0]') < 26)); then
	echo "dashboard.sh: install Node.js 26 or later, with npm" >&2
	exit 1
fi

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
if [[ ${1-} != --static && ${1-} != --vendor && -z ${ORRERY_BINARY-} ]]; then
	export ORRERY_BINARY=$tmp/orrery
	CGO_ENABLED=0 go build -trimpath -o "$ORRERY_BINARY" .
fi
unset ORRERY_ADDR ORRERY_NAMESPACE ORRERY_TOKEN ORRERY_TOKEN_FILE

cd httpapi/dashboard
# Skip the installation if the lock file has not changed.
if ! cmp -s package-lock.json node_modules/.installed; then
	npm ci --ignore-scripts --no-audit --no-fund
	cp package-lock.json node_modules/.installed
fi
case ${1-} in
--vendor) exec node vendor.js ;;
--live) ORRERY_CHROMIUM=${ORRERY_CHROMIUM-$(command -v chromium)} ;;
esac
if [[ -z ${1-} || $1 == --static ]]; then npm run --silent check; fi
if [[ ${1-} == --static ]]; then exit; fi

# Prefer chromium-headless-shell. It uses the same engine as Chromium, but it is cheaper to run
# because it has no browser UI.
ORRERY_CHROMIUM=${ORRERY_CHROMIUM-$(command -v chromium-headless-shell chromium chromium-browser google-chrome | head -n 1 || true)}
if [[ -z $ORRERY_CHROMIUM ]]; then
	echo "dashboard.sh: install Chromium (apt-get install chromium-headless-shell), or set ORRERY_CHROMIUM to its path" >&2
	exit 1
fi
export ORRERY_CHROMIUM
export ORRERY_FIREFOX=${ORRERY_FIREFOX-$(command -v firefox-esr || true)}
if [[ ${1-} == --screenshots ]]; then
	cd ../..
	timeout --foreground -k 10 900 node httpapi/dashboard/test/screenshots.js "${2?--screenshots needs a directory}"
elif [[ ${1-} =~ ^--(lists|scale|live)$ ]]; then
	node test/scale/main.js "$@"
elif [[ ${1-} == --simulated ]]; then
	timeout --foreground -k 10 1800 node --test-reporter=spec test/simulated.js "${2-1}"
else
	timeout --foreground -k 10 1800 node --test-reporter=spec --test-name-pattern="${2-.}" test/pages.test.js
fi
