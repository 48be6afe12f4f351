#!/usr/bin/env bash
#
# Writes a CycloneDX SBOM of the Go modules in a binary. It omits the optional serial number and
# timestamp, which would differ between builds.
#
#   scripts/release/sbom.sh BINARY OUTPUT VERSION

set -euo pipefail

syft=$("$(dirname "${BASH_SOURCE[0]}")/tool.sh" syft)
SYFT_CHECK_FOR_APP_UPDATE=false SYFT_FILE_METADATA_SELECTION=none \
	"$syft" scan "file:$1" --source-name orrery --source-version "$3" --output cyclonedx-json |
	jq 'del(.serialNumber, .metadata.timestamp)' >"$2"
