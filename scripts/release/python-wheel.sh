#!/usr/bin/env bash
#
# Builds the Python SDK's wheel and tests it outside the source tree: first with only its declared
# dependencies, and then in the Django and FastAPI examples. Each test has its own virtual
# environment, into which the dependencies are linked from scripts/python-env.sh.
#
# ORRERY_BINARY is the binary to test with. It is built if the variable is not set.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

repo=$PWD
tools=$(scripts/python-env.sh)/bin
unset PYTHONPATH MYPYPATH

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
if [[ -z ${ORRERY_BINARY:-} ]]; then
	CGO_ENABLED=0 go build -trimpath -o "$tmp/orrery" .
fi
ORRERY_BINARY=$(realpath "${ORRERY_BINARY:-$tmp/orrery}")
export ORRERY_BINARY

# install REQUIREMENT... creates ./.venv with the wheel and these packages.
install() {
	"$tools/python" -m venv --without-pip .venv
	"$tools/python" -m pip --python .venv/bin/python install --quiet --no-index --no-deps "$tmp"/orrery_io-*.whl
	"$tools/python" "$repo/scripts/lib/python-link.py" .venv/lib/python*/site-packages orrery-io "$@"
}

check_types() { "$tools/mypy" --strict --python-executable .venv/bin/python --cache-dir "$tmp/mypy" .; }

cp -R sdk/python "$tmp/source"
rm -rf "$tmp/source/build"
"$tools/python" -m pip wheel --quiet --no-index --no-deps --no-build-isolation --wheel-dir "$tmp" "$tmp/source"
rm -rf "$tmp/source"

echo "the wheel with only its declared dependencies"
mkdir "$tmp/minimal"
cd "$tmp/minimal"
cp "$repo"/sdk/python/tests/{sample_tasks,task_typing}.py .
install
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
	# shellcheck disable=SC2046 # one argument per requirement
	install $(cat requirements.txt)
	.venv/bin/python -m pytest --quiet
	check_types
done
