#!/usr/bin/env bash
#
# Runs a restore drill next to a three-node cluster, and then loses and rebuilds that cluster. The
# backup is in a versioned MinIO bucket, behind a proxy that drops connections. Takes two minutes.
#
#   ORRERY_BINARY=./orrery scripts/integration/drill/drill.sh

set -euo pipefail
binary=$(realpath "${ORRERY_BINARY:?set it to an orrery binary}")
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

minio=$(scripts/tool.sh minio)
python=$(scripts/python-env.sh)/bin/python
PYTHONPATH=$PWD/sdk/python:$PWD/scripts/integration/drill exec "$python" -B scripts/integration/drill/drill.py "$binary" "$minio"
