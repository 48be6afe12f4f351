#!/usr/bin/env bash
#
# Restarts examples/nestjs while it runs jobs, and checks that no attempt is lost.

set -euo pipefail
# shellcheck source=scripts/integration/applications/node/install.sh
source "$(dirname "${BASH_SOURCE[0]}")/node/install.sh"

cp -R "$root"/examples/nestjs/{package.json,tsconfig.json,src} .
npm pkg delete dependencies.@orrery-io/sdk
install_with_sdk
npm run --silent build
node --test --test-reporter=spec nestjs.test.mjs
