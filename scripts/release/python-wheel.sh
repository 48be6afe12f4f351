#!/usr/bin/env bash
#
# Installs the Python SDK as users do, and tests it outside the source tree. Needs micromamba.
#
# The wheel is tested with only its declared dependencies, and in the Django and FastAPI examples.
# Then the README's example runs for each combination of the lowest and highest dependencies, pip and uv,
# and a clone without extras and the wheel with them.
#
# ORRERY_BINARY is the binary to test with. It is built if the variable is not set.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

repo=$PWD
tools=$(scripts/python-env.sh)/bin
uv=$(scripts/tool.sh uv)
unset PYTHONPATH MYPYPATH PYTHONDONTWRITEBYTECODE

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
if [[ -z ${ORRERY_BINARY:-} ]]; then
	CGO_ENABLED=0 go build -trimpath -o "$tmp/orrery" .
fi
ORRERY_BINARY=$(realpath "${ORRERY_BINARY:-$tmp/orrery}")
export ORRERY_BINARY

# install PYTHON pip|uv ARGUMENT... creates ./.venv and installs packages in it.
install() {
	if [[ $2 == pip ]]; then
		"$1" -m venv --without-pip .venv
		"$1" -m pip --python .venv/bin/python install --quiet --no-compile "${@:3}"
	else
		"$uv" venv --quiet --python "$1" .venv
		"$uv" pip install --quiet --python .venv "${@:3}"
	fi
}

# clone DIRECTORY copies the SDK's tracked files, because a build writes to the source tree.
clone() {
	mkdir "$1"
	(cd "$repo" && git ls-files -z sdk/python | xargs -0 cp --parents -t "$1")
}

check_types() { "$tools/mypy" --strict --python-executable .venv/bin/python --cache-dir "$tmp/mypy" .; }

# readme_block N prints the Nth block of Python code in the SDK's README.
readme_block() { awk -v n="$1" '/^```/ { inside = /python/ && ++count == n; next } inside' "$repo/sdk/python/README.md"; }

run_readme_example() {
	readme_block 1 >tasks.py
	readme_block 2 >enqueue.py
	.venv/bin/python - <<'PYTHON'
import os, subprocess, sys
from orrery.testing import temporary_node

with temporary_node() as address:
    os.environ["ORRERY_ADDR"] = address
    with subprocess.Popen([".venv/bin/orrery-worker", "tasks:app", "--log-level=warning"]) as worker:
        try:
            output = subprocess.check_output([sys.executable, "enqueue.py"], text=True)
        finally:
            worker.terminate()
assert output == "Hello, Ada!\n", output
assert worker.returncode == 0, worker.returncode
PYTHON
}

import_extras() {
	DJANGO_SETTINGS_MODULE=django.conf.global_settings \
		.venv/bin/python -c 'import orrery.celery, orrery.django, orrery.opentelemetry, watchfiles'
}

clone "$tmp/source"
"$tools/python" -m pip wheel --quiet --no-deps --wheel-dir "$tmp" "$tmp/source/sdk/python"
wheel=$(echo "$tmp"/orrery_io-*.whl)

echo "the wheel with only its declared dependencies"
mkdir "$tmp/minimal"
cd "$tmp/minimal"
cp "$repo"/sdk/python/tests/{sample_tasks,task_typing}.py .
install "$tools/python" uv "$wheel"
.venv/bin/python "$repo/scripts/lib/python-imports.py"
.venv/bin/orrery-worker --help >/dev/null
.venv/bin/python - <<'PYTHON'
import importlib.util, os
from orrery.testing import temporary_node, temporary_worker
from sample_tasks import ORDER, add, enqueue_add_async, repeat

assert not any(map(importlib.util.find_spec, ["django", "pytest", "watchfiles"]))
with temporary_node() as address, temporary_worker("sample_tasks", address, ["--log-level=warning"]):
    os.environ["ORRERY_ADDR"] = address
    assert repeat.enqueue(ORDER, times=1).wait(120) == [ORDER]
    assert add.handle(enqueue_add_async.enqueue(1).wait(120)).wait(120) == 2
PYTHON
check_types

for example in django fastapi; do
	echo "examples/$example"
	cp -R "$repo/examples/$example" "$tmp/$example-example"
	cd "$tmp/$example-example"
	rm -rf .venv
	install "$tools/python" uv "$wheel" --requirement requirements.txt
	.venv/bin/python -m pytest --quiet
	check_types
done

python=$("$repo/scripts/python-env.sh" sdk/python/requirements-runtimes.txt)/bin/python
for bound in lowest highest; do
	# pip cannot select the lowest versions itself. The highest are left to each installer.
	constraints=$tmp/$bound.txt
	if [[ $bound == lowest ]]; then "$repo/scripts/lib/python-pins.sh" "$python" lowest; fi >"$constraints"

	for installer in pip uv; do
		echo "$bound dependencies, $installer: the clone"
		clone "$tmp/$bound-$installer-clone"
		cd "$tmp/$bound-$installer-clone"
		install "$python" "$installer" --constraint "$constraints" ./sdk/python
		run_readme_example

		echo "$bound dependencies, $installer: the wheel with its extras"
		cd "$(mktemp -d -p "$tmp")"
		install "$python" "$installer" --constraint "$constraints" "${wheel}[celery,django,opentelemetry,reload]"
		import_extras
		run_readme_example
	done
done
