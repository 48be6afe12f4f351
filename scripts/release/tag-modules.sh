#!/usr/bin/env bash
#
# Tags the nested Go modules at the commit of a release's tag: v0.1.0 gets api/v0.1.0 and so on. It is
# safe to run again, and never moves a tag.
#
#   scripts/release/tag-modules.sh TAG [REMOTE]

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

tag=${1:?usage: scripts/release/tag-modules.sh TAG [REMOTE]}
scripts/release/version.sh "${tag#v}" >/dev/null
commit=$(git rev-parse --verify "refs/tags/$tag^{commit}")
refs=()
for dir in $(scripts/gomod.sh list); do refs+=("$commit:refs/tags/$dir/$tag"); done
if ! git push --atomic "${2:-origin}" "${refs[@]}"; then
	echo "tag-modules.sh: cannot push the tags. GitHub rejects a workflow's tags if the workflow files have changed" \
		"since $tag. In that case, check out $tag in your own clone and run: scripts/release/tag-modules.sh $tag" >&2
	exit 1
fi
