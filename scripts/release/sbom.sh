#!/usr/bin/env bash
#
# Writes a CycloneDX SBOM of the Go modules in a binary. It omits the optional serial number and
# timestamp, which would differ between builds.
#
#   SYFT=$(scripts/tool.sh syft) scripts/release/sbom.sh BINARY OUTPUT VERSION

set -euo pipefail

exec >"$2"
cd "$(dirname "$1")" # Syft derives an ID from the path
SYFT_CHECK_FOR_APP_UPDATE=false SYFT_FILE_METADATA_SELECTION=none \
	"$SYFT" scan "file:$(basename "$1")" --source-name "$(basename "$1" .exe)" --source-version "$3" --output cyclonedx-json |
	jq 'del(.serialNumber, .metadata.timestamp)'
