#!/usr/bin/env bash
#
# Checks the dashboard (httpapi/dashboard): its types, style and form, then its pages in a browser against a real cluster.
# Needs Node.js 20 or later with npm, and Chromium.
#
#   scripts/dashboard.sh            all of it
#   scripts/dashboard.sh --run RE   only the tests in the browser whose names fit
#   scripts/dashboard.sh --screenshots DIR   write a picture of each page in both themes
#   scripts/dashboard.sh --static   without the browser
#   scripts/dashboard.sh --vendor   copy the modules of others to web/vendor, in the versions of package.json
#   scripts/dashboard.sh --scale    measure each page with 10 million jobs, 100,000 schedules and 10,000 agents (10 minutes)
#   scripts/dashboard.sh --live     measure the memory of open tabs over an hour of 1,000 events/s
#
# The last two need Linux and a quiet machine, print each figure beside its bound, and fail when one is missed. After them
# may follow --jobs N, --schedules N, --agents N, --nodes 3, --minutes N (of --live), --pages A,B and --dir DIR (for data).
#
# ORRERY_BINARY is the program to test with; without it, it is built from the tree. With ORRERY_FROM_DISK=1 the browser
# gets scripts and styles from the tree instead, which saves building after each change.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

if ! command -v npm >/dev/null || (($(node -p 'process.versions.node.split(".")[0]') < 20)); then
	echo "dashboard.sh: install Node.js 20 or later, with npm" >&2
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
# What is there already in the right versions stays.
if ! cmp -s package-lock.json node_modules/.installed; then
	npm ci --ignore-scripts --no-audit --no-fund
	cp package-lock.json node_modules/.installed
fi
case ${1-} in
--vendor) exec node vendor.js ;;
--scale | --live)
	ORRERY_CHROMIUM=${ORRERY_CHROMIUM-$(command -v chromium)} node test/scale/main.js "$@"
	exit
	;;
esac
if [[ ${1-} != --run && ${1-} != --screenshots ]]; then npm run --silent check; fi
if [[ ${1-} == --static ]]; then exit; fi

# The headless shell is the same engine without a browser's own windows, which cost more than the pages do.
ORRERY_CHROMIUM=${ORRERY_CHROMIUM-$(command -v chromium-headless-shell chromium chromium-browser google-chrome | head -n 1 || true)}
if [[ -z $ORRERY_CHROMIUM ]]; then
	echo "dashboard.sh: install Chromium (apt-get install chromium-headless-shell), or name it in ORRERY_CHROMIUM" >&2
	exit 1
fi
export ORRERY_CHROMIUM
if [[ ${1-} == --screenshots ]]; then
	cd ../..
	timeout --foreground -k 10 900 node httpapi/dashboard/test/screenshots.js "${2?which folder}"
else
	timeout --foreground -k 10 900 node --test-reporter=spec --test-name-pattern="${2-.}" test/pages.test.js
fi
