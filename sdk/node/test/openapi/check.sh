#!/usr/bin/env bash
#
# Generates a client from api/openapi.json with the default options of openapi-typescript, compiles
# the tests in this directory with it, and runs them against ORRERY_BINARY. scripts/sdk-node.sh calls
# it after building the SDK.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
root=../../../..

"$root/scripts/typegen/generate-types.sh" --client >api_gen.d.ts
../../node_modules/.bin/tsc -p .
node --test --test-reporter=spec dist/*.test.js
