#!/usr/bin/env bash
#
# Runs DAGs in unmodified Apache Airflow, with its CeleryExecutor, PostgreSQL and a three-node cluster as the broker.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The packages come from PyPI, because conda-forge's Airflow is several releases behind.
"$(scripts/python-env.sh)/bin/python" -m venv "$work/env"
"$work/env/bin/pip" install --quiet --requirement scripts/integration/applications/airflow/requirements.txt

PYTHONPATH=$PWD/sdk/python:$PWD/sdk/python/tests ORRERY_TEST_SERVERS=postgres \
	scripts/integration/relay.sh "$work/env/bin/python" -m pytest -v -x -p no:cacheprovider scripts/integration/applications/airflow "$@"
