#!/usr/bin/env bash
#
# Prints the lowest or highest versions that the Python SDK and its extras allow, as a requirements
# file. A version counts only if it has a wheel for the interpreter.
#
#   scripts/lib/python-pins.sh PYTHON lowest|highest

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# The SDK uses these indirect dependencies itself. The others stay at their highest versions, because
# some of their own lower bounds predate Python 3.
indirect=(amqp anyio asgiref billiard h11 kombu)

printf '%s\n' "${indirect[@]}" |
	"$(scripts/tool.sh uv)" pip compile --quiet --no-header --no-annotate --only-binary :all: \
		--python "$1" --resolution "${2/lowest/lowest-direct}" \
		--extra={celery,django,opentelemetry,reload} sdk/python/pyproject.toml -
