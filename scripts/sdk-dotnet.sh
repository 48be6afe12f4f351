#!/usr/bin/env bash
#
# Tests the .NET SDK. The script packs it, checks its formatting, and builds the tests and the examples
# from the package. It then runs the conformance suite, and the tests against three real nodes.
#
# With --short, it only packs the SDK, builds the tests, and runs one conformance case for each kind of message.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
if [[ -z ${ORRERY_BINARY-} ]]; then
	export ORRERY_BINARY=$tmp/orrery
	CGO_ENABLED=0 go build -trimpath -o "$ORRERY_BINARY" .
fi
CGO_ENABLED=0 go build -trimpath -o "$tmp/conformance" ./internal/cmd/conformance
unset ORRERY_ADDR ORRERY_NAMESPACE ORRERY_TOKEN ORRERY_TOKEN_FILE ORRERY_CA_FILE
# shellcheck source=scripts/lib/dotnet-env.sh
source scripts/lib/dotnet-env.sh

scripts/release/nuget.sh "$tmp/feed"
dotnet_offline build sdk/dotnet/test --artifacts-path "$tmp/artifacts" --output "$tmp/test"
if [[ ${1-} == --short ]]; then
	"$tmp/conformance" --parallel 6 --case={hello,job,failures,snooze,log,progress,cancel,recall,late-return,undeclared-options,nodes-are-learnt,sigterm} \
		-- "$dotnet" "$tmp/test/Tests.dll" conformance
	exit
fi

for directory in sdk/dotnet examples/dotnet; do
	"$dotnet" format whitespace "$directory" --folder --verify-no-changes --exclude '**/bin' '**/obj'
done
dotnet_offline build examples/dotnet --artifacts-path "$tmp/artifacts" --output "$tmp/example"
# With -warnaserror, dotnet_offline would make MSBuild parse this file as a project.
"$dotnet" build examples/dotnet/Gpu.cs --source "$tmp/feed" --verbosity quiet --disable-build-servers \
	--property:TreatWarningsAsErrors=true --artifacts-path "$tmp/artifacts" --output "$tmp/example"

if ! "$tmp/conformance" --parallel 6 -- "$dotnet" "$tmp/test/Tests.dll" conformance >"$tmp/cases"; then
	grep -v -e ^ok -e ^skip "$tmp/cases"
	exit 1
fi
if grep '^skip' "$tmp/cases" | grep -vE '^skip +(calls|children|declared-options|steps|twin|hello-(declarations|pin)|middleware|messagepack|resources|([a-z-]+-)?(checkpoints|output))'; then
	echo "sdk-dotnet.sh: the cases above must not be skipped" >&2
	exit 1
fi
echo "$(grep -c '^ok' "$tmp/cases") agent protocol conformance cases passed after ${SECONDS}s"

timeout -k 10 300 "$dotnet" "$tmp/test/Tests.dll" cluster "$tmp/cluster" "$tmp/example"
