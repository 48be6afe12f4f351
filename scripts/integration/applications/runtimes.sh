#!/usr/bin/env bash
#
# Runs the Node.js SDK on Bun and Deno, and under launchers and reloaders. Its step tests also run on Bun.

set -euo pipefail
# shellcheck source=scripts/integration/applications/node/install.sh
source "$(dirname "${BASH_SOURCE[0]}")/node/install.sh"

echo '{"scripts": {"start": "exec node agent.mjs"}}' >package.json
install_with_sdk bun@1.5.0 deno@2.9.11 nodemon@3.1.15 tsx@4.23.18
# These scripts link the executables for this platform.
(cd node_modules/bun && node install.js)
(cd node_modules/deno && node install.cjs)
export DENO_DIR=$work/deno DENO_NO_UPDATE_CHECK=1 DO_NOT_TRACK=1
PATH=$PWD/node_modules/deno:$PWD/node_modules/.bin:$PATH node --test --test-reporter=spec runtimes.test.mjs

cd "$work/sdk"
mkdir test
cp "$root"/sdk/node/test/*.{ts,json} test
node_modules/.bin/tsc -p test
export ORRERY_TEST_CLUSTER_PLAN=$work/cluster-plan
go -C "$root" build -o "$ORRERY_TEST_CLUSTER_PLAN" scripts/lib/cluster-plan.go

step_tests=(./test/dist/{children,discarded-results,durable,steps,testing-cancellation}.test.js)
# Bun would run all files in one process, but each of them cleans up the shared fixtures.
for file in "${step_tests[@]}"; do "$work/app/node_modules/.bin/bun" test --timeout 120000 "$file"; done
