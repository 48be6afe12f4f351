#!/usr/bin/env bash
#
# Runs one seeded mix of narrow and wide jobs on Orrery and on Ray's tasks, on two simulated machines with
# four logical GPUs each. Prints a Markdown table. Keep the machine otherwise idle.
#
#   scripts/bench/resources/resources.sh BINARY [--rounds N] [--jobs N] [--seed N]
#
# Needs Linux, micromamba, ip, and root or user namespaces.

set -euo pipefail

(($# > 0)) || { sed -n '3,/^$/s/^# \{0,1\}//p' "$0" && exit 2; }
ORRERY_BINARY=$(realpath "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

env=$(scripts/python-env.sh)
RAY_PYTHON=$(scripts/python-env.sh scripts/bench/resources/requirements.txt 3.14)/bin/python # Ray has no build for Python 3.15

unset ORRERY_NAMESPACE ORRERY_TOKEN ORRERY_TOKEN_FILE CUDA_VISIBLE_DEVICES
export ORRERY_BINARY RAY_PYTHON PYTHONPATH=$PWD/sdk/python:$PWD/scripts/bench/resources RAY_USAGE_STATS_ENABLED=0

# Ray writes a token into the home directory, and leaves its logs behind.
HOME=$(mktemp -d)
export RAY_TMPDIR=$HOME
trap 'rm -rf "$RAY_TMPDIR"' EXIT

# Ray listens on every interface, so both systems get a network with only a loopback interface.
isolate=(unshare --net)
((EUID == 0)) || isolate+=(--map-current-user --keep-caps)
"${isolate[@]}" sh -ec 'ip link set lo up && exec "$@"' sh "$env/bin/python" scripts/bench/resources/compare.py "${@:2}"
