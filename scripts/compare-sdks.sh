#!/usr/bin/env bash
#
# Benchmarks the Python SDK against Celery, and the Node.js SDK against BullMQ, in alternating
# rounds. docs/internals/performance.md explains the method. Keep the machine otherwise idle.
#
#   scripts/compare-sdks.sh                           run every comparison (several minutes)
#   scripts/compare-sdks.sh python --jobs 2000 --rounds 1
#   scripts/compare-sdks.sh node --only orrery-module,bullmq-sandboxed --measure drain
#   scripts/compare-sdks.sh --help                    list all flags
#
# Needs micromamba, and Node.js with npm. The first run installs Celery, BullMQ and Redis in your
# cache directory. ORRERY_BINARY is the binary to measure. It is built if the variable is not set.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

conda_packages=(python=3.13 celery=5 redis-py hiredis redis-server psutil httpx pydantic watchfiles websockets)
npm_packages=(bullmq@6 ioredis@5)

for tool in micromamba npm; do
	command -v $tool >/dev/null || { echo "compare-sdks.sh: $tool is not installed" >&2 && exit 1; }
done
key=$(git hash-object --stdin <<<"${conda_packages[*]} ${npm_packages[*]}")
env=${XDG_CACHE_HOME:-$HOME/.cache}/orrery/compare-sdks-${key:0:12}
if [[ ! -e $env/complete ]]; then
	echo "installing Celery, BullMQ and Redis in $env"
	rm -rf "$env"
	micromamba create --quiet --yes --prefix "$env" --channel conda-forge "${conda_packages[@]}"
	npm install --prefix "$env" --ignore-scripts --no-audit --no-fund "${npm_packages[@]}"
	touch "$env/complete"
fi >&2

unset ORRERY_NAMESPACE ORRERY_TOKEN ORRERY_TOKEN_FILE
PATH=$env/bin:$PATH PYTHONPATH=$PWD/sdk/python exec python scripts/compare-sdks/main.py "$@"
