#!/usr/bin/env bash
#
# Installs the wheels and npm packages in DIST into clean environments, and tests them with neither
# Go nor orrery on the PATH.
#
#   scripts/release/test-packages.sh DIST

set -euo pipefail
dist=$(realpath "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
python=$(scripts/python-env.sh)/bin/python
version=$(scripts/release/version.sh)

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
cp scripts/release/testdata/*.{py,mjs} "$tmp"
cd "$tmp"
mkdir bin
ln -s "$(node -p process.execPath)" bin/node
isolated() { timeout -k 10 120 env -i PATH="$tmp/bin" HOME="$tmp" "$@"; }

SECONDS=0
"$python" -m venv --without-pip .venv
pip_install() { "$python" -m pip --python .venv/bin/python install --quiet "$@"; }
pip_install "$dist"/orrery_io-*.whl pytest

# With an index, pip could choose a published package instead of the one under test.
from_dist=(--no-index --find-links "$dist")
pip_install "${from_dist[@]}" 'orrery-io[bin]'
pip_install "${from_dist[@]}" --dry-run --no-deps --target musl --platform "musllinux_1_1_$(uname -m)" orrery-io-bin
isolated .venv/bin/orrery --version
isolated .venv/bin/python -m pytest --quiet -o orrery_app=test_wheel:app test_wheel.py
echo "pip: installed and tested in ${SECONDS}s"

SECONDS=0
echo '{}' >package.json
npm_install() { npm install --ignore-scripts --no-audit --no-fund "$@"; }
npm_install "$dist/orrery-io-sdk-$version.tgz"
npm_install --offline --save-optional "$dist"/orrery-io-bin-*.tgz
npm ci --offline --dry-run --silent # the lock file is complete
isolated node --test --test-reporter=spec npm.test.mjs
echo "npm: installed and tested in ${SECONDS}s"
