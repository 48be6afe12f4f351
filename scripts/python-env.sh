#!/usr/bin/env bash
#
# Prints the directory of a Python environment that has the packages in
# sdk/python/requirements-dev.txt. The first call creates the environment in your cache directory.
# pip installs the packages, and micromamba, if you have it, installs Python.
#
#   "$(scripts/python-env.sh)/bin/python" -m pytest sdk/python
#
# For a separate environment, pass a requirements file (relative to the repository's root) and a
# Python version. The default version is in .python-version. Without micromamba, that version must be
# on your PATH.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

requirements=${1:-sdk/python/requirements-dev.txt}
version=${2:-$(<.python-version)}
env=${XDG_CACHE_HOME:-$HOME/.cache}/orrery/python$version-$(git hash-object "$requirements" | cut -c1-12)

mkdir -p "$(dirname "$env")"
exec 9>"$env.lock"
if command -v flock >/dev/null; then flock 9; fi
if [[ ! -e $env/complete ]]; then
	echo "creating the Python environment $env"
	rm -rf "$env"
	if command -v micromamba >/dev/null; then
		micromamba create --yes --prefix "$env" --channel conda-forge "python=$version" pip >/dev/null
	elif command -v "python$version" >/dev/null; then
		"python$version" -m venv "$env"
	else
		echo "python-env.sh: python$version is missing; install micromamba or Python $version"
		exit 1
	fi
	PIP_ROOT_USER_ACTION=ignore "$env/bin/python" -m pip install --quiet --requirement "$requirements"
	touch "$env/complete"
fi >&2
echo "$env"
