# shellcheck shell=bash
#
# Sourced by the checks that use the Node.js SDK. Packs the SDK and enters an empty project.

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
unset ORRERY_NAMESPACE ORRERY_TOKEN ORRERY_TOKEN_FILE
export npm_config_prefer_offline=true npm_config_audit=false npm_config_fund=false npm_config_update_notifier=false

# Build a copy, because another check may be using sdk/node.
mkdir "$work/sdk" "$work/app"
cp -R "$root"/sdk/node/{src,*.json} "$work/sdk"
(cd "$work/sdk" && npm ci --ignore-scripts && npm pack --loglevel=warn)
cp "$root"/scripts/integration/applications/node/*.mjs "$work/app"
cd "$work/app" || exit

# install_with_sdk [PACKAGE...] installs the project's dependencies, the SDK and the given packages.
# shellcheck disable=SC2120 # the extra packages are optional
install_with_sdk() { npm install --prefix . --ignore-scripts "$work"/sdk/orrery-io-sdk-*.tgz "$@"; }
