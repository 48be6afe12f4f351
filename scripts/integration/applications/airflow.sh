#!/usr/bin/env bash
#
# Runs DAGs in unmodified Apache Airflow, with its CeleryExecutor, PostgreSQL and a three-node cluster as the broker.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

# Airflow 3.4 excludes Python 3.15.
env=$(scripts/python-env.sh scripts/integration/applications/airflow/requirements.txt 3.14)

# Build from a copy, because a build writes to the source tree. Install outside the environment, which all checkouts share.
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
git ls-files -z --cached --others --exclude-standard sdk/python | xargs -0 cp --parents -t "$tmp"
PIP_ROOT_USER_ACTION=ignore "$env/bin/python" -m pip install --quiet --ignore-requires-python --no-deps --target "$tmp/installed" "$tmp/sdk/python"

PYTHONPATH=$tmp/installed:$PWD/sdk/python/tests ORRERY_TEST_SERVERS=postgres \
	scripts/integration/relay.sh "$env/bin/python" -m pytest -v -x -p no:cacheprovider scripts/integration/applications/airflow "$@"
