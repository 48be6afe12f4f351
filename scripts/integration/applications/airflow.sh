#!/usr/bin/env bash
#
# Runs DAGs in unmodified Apache Airflow, with its CeleryExecutor, PostgreSQL and a three-node cluster as the broker.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

# Airflow 3.4 excludes Python 3.15.
env=$(scripts/python-env.sh scripts/integration/applications/airflow/requirements.txt 3.14)

PYTHONPATH=$PWD/sdk/python:$PWD/sdk/python/tests ORRERY_TEST_SERVERS=postgres \
	scripts/integration/relay.sh "$env/bin/python" -m pytest -v -x -p no:cacheprovider scripts/integration/applications/airflow "$@"
