#!/usr/bin/env bash
#
# Publishes pages in unmodified Wagtail, under gunicorn with PostgreSQL, and searches for them.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
if [[ -z ${ORRERY_TEST_RELAY-} ]]; then
	export ORRERY_TEST_RELAY=$work/orrery-relay
	CGO_ENABLED=0 go -C sdk/relay build -o "$ORRERY_TEST_RELAY"
fi
python=$(scripts/python-env.sh scripts/integration/applications/wagtail/requirements.txt)/bin/python
PYTHONPATH=$PWD/sdk/python ORRERY_TEST_SERVERS=postgres \
	scripts/integration/relay.sh "$python" -m pytest -v -p no:cacheprovider scripts/integration/applications/wagtail "$@"
