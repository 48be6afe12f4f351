#!/usr/bin/env bash
#
# Installs a packed SDK into a copy of examples/express, runs the examples' tests, and checks the
# package's types as a consumer sees them. scripts/sdk-node.sh calls it.
#
#   check.sh TARBALL DIRECTORY    both are absolute paths, and DIRECTORY is outside the repository

set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
sdk=$here/../..

mkdir "$2"
cd "$2"
cp -R "$sdk"/../../examples/express/{package.json,tsconfig.json,src} "$here/exports.cjs" .
npm install --ignore-scripts --prefer-offline --no-audit --no-fund "@orrery-io/sdk@file:$1"
test ! -e node_modules/@types/ws
node exports.cjs
npm test --silent

# The README's example must work in a project from "npm init -y", which is not an ES module.
mkdir readme
(
	cd readme
	npm init -y >/dev/null
	npm install --ignore-scripts --prefer-offline --no-audit --no-fund "$1"
	awk '/^```/ { file = "" } /^\/\/ [a-z]+\.[a-z]+$/ { file = $2 } file { print >file }' "$sdk/README.md"
	trap 'kill $(jobs -p); wait' EXIT
	touch node.log
	"$ORRERY_BINARY" dev --http 127.0.0.1:0 --data data >node.log &
	for _ in {1..300}; do
		ORRERY_ADDR=$(sed -n 's/^Orrery is ready at //p' node.log)
		if [[ -n $ORRERY_ADDR ]]; then break; fi
		sleep 0.1
	done
	export ORRERY_ADDR=${ORRERY_ADDR:?the node did not start}
	node worker.mjs &
	timeout 60 node enqueue.mjs | grep -x 'Hello, Ada!'
)

mkdir assistant
cp "$sdk"/../../examples/llm-tool-loop/{*.mjs,package.json} assistant
(cd assistant && npm install --ignore-scripts --prefer-offline --no-audit --no-fund "@orrery-io/sdk@file:$1" && node --test)

cp "$here/types.ts" types.mts
cp "$here/types.ts" types.cts
rm tsconfig.json
flags=(--strict --declaration --noEmit --skipDefaultLibCheck --target es2022 --types node types.mts types.cts)
bundler=(--module preserve --moduleResolution bundler --exactOptionalPropertyTypes)
# The type generator uses TypeScript 5, which is slow. The SDK uses the current version.
old=$sdk/../../scripts/typegen/node_modules/.bin/tsc current=$sdk/node_modules/.bin/tsc
"$old" "${flags[@]}" --module nodenext
"$current" "${flags[@]}" "${bundler[@]}"
if [[ -n ${ORRERY_TEST_LONG-} ]]; then
	"$old" "${flags[@]}" "${bundler[@]}"
	"$current" "${flags[@]}" --module nodenext
fi
echo "consumers compile with TypeScript 5 and the current version"

cp "$sdk"/../../examples/saga/*.mts .
"$current" --strict --noEmit --allowImportingTsExtensions --erasableSyntaxOnly --verbatimModuleSyntax \
	--types node --module nodenext saga.test.mts worker.mts
node --test saga.test.mts
