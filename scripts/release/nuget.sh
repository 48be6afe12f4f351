#!/usr/bin/env bash
#
# Packs the .NET SDK into DIRECTORY, without the network. The same source gives the same bytes.
#
#   scripts/release/nuget.sh DIRECTORY

set -euo pipefail
mkdir -p "$1"
out=$(realpath "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
# shellcheck source=scripts/lib/dotnet-env.sh
source scripts/lib/dotnet-env.sh

# Build from a copy of the tracked files, so that stale build output is not packaged.
git ls-files -z sdk/dotnet | xargs -0 cp --parents --no-preserve=mode -t "$tmp"
dotnet_offline pack "$tmp/sdk/dotnet/src" --output "$tmp/packed"

# NuGet records the time, and gives one file a random name.
python3 - "$tmp"/packed/*.nupkg "$out" <<'EOF'
import pathlib, re, sys, zipfile

packed = pathlib.Path(sys.argv[1])
with zipfile.ZipFile(packed) as source, zipfile.ZipFile(pathlib.Path(sys.argv[2], packed.name), "w") as target:
    for name in source.namelist():
        data = source.read(name)
        if name == "_rels/.rels":
            data = re.sub(rb'\w+\.psmdcp" Id="\w+"', b'package.psmdcp" Id="R1"', data)
        target.writestr(zipfile.ZipInfo(re.sub(r"\w+\.psmdcp$", "package.psmdcp", name)), data, zipfile.ZIP_DEFLATED)
EOF
