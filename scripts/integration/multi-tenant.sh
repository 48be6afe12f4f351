#!/usr/bin/env bash
#
# Tests examples/multi-tenant with three nodes, PostgreSQL and Chromium. Arguments go to pytest.
#
# ORRERY_BINARY is the absolute path of the binary to test with. It is built if the variable is not set.
# ORRERY_CHROMIUM is the browser's path, if it is not on the PATH.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# relay.sh provides the database and the binary, and runs this script again.
if [[ ${1-} != --with-servers ]]; then
	ORRERY_TEST_SERVERS=postgres exec scripts/integration/relay.sh scripts/integration/multi-tenant.sh --with-servers "$@"
fi
shift

ORRERY_CHROMIUM=${ORRERY_CHROMIUM-$(command -v chromium-headless-shell chromium chromium-browser google-chrome | head -n 1 || true)}
if [[ -z $ORRERY_CHROMIUM ]]; then
	echo "multi-tenant.sh: install Chromium (apt-get install chromium-headless-shell), or set ORRERY_CHROMIUM to its path" >&2
	exit 1
fi

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
"$(scripts/python-env.sh)/bin/python" -m venv "$tmp/env"
cp -r sdk/python "$tmp/sdk" # pip writes to the directory that it builds
"$tmp/env/bin/pip" install --quiet "$tmp/sdk" --requirement examples/multi-tenant/requirements.txt
ln -s "$ORRERY_BINARY" "$tmp/env/bin/orrery"
go -C sdk/relay build -o "$tmp/env/bin/orrery-relay" .

export ORRERY_CHROMIUM DATABASE_URL=$ORRERY_TEST_POSTGRES PATH=$tmp/env/bin:$PATH PYTHONDONTWRITEBYTECODE=1
pytest -q -p no:cacheprovider examples/multi-tenant "$@"
