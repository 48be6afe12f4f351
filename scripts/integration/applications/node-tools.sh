#!/usr/bin/env bash
#
# Tests the packed Node.js SDK under Jest and Vitest, and in bundles from esbuild, Vite and webpack.

set -euo pipefail
# shellcheck source=scripts/integration/applications/node/install.sh
source "$(dirname "${BASH_SOURCE[0]}")/node/install.sh"

cp "$root"/scripts/integration/applications/node-tools/* .
# shellcheck disable=SC2119 # package.json lists the packages
install_with_sdk
timeout 600 node_modules/.bin/jest app.test.ts --detectOpenHandles --json --outputFile jest.json
node -e 'assert.deepEqual(require("./jest.json").openHandles, [])'
timeout 600 node_modules/.bin/vitest run app.test.ts
timeout 600 node --test-reporter=spec bundles.mjs
