#!/usr/bin/env bash
#
# Publishes the release in dist/. Each tool must already have its credentials. Skopeo shares Buildah's.
#
#   scripts/release/publish.sh --dry-run|--upload [image] [chart] [pypi] [npm] [nuget] [github]
#
# The default is every destination. A dry run builds and validates everything, and uploads nothing.
# An upload is safe to repeat, and never replaces a published version. Only the highest release becomes `latest`.
#
# Environment variables:
#   DIST              the release's directory (default: dist)
#   IMAGE             the image's name without a tag, as HOST/PATH
#   CHART_REPOSITORY  the OCI repository that receives the chart, as HOST/PATH
#   NUGET_SOURCE      the URL of the NuGet feed's service index
#   NUGET_API_KEY     the key for that feed

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

fail() {
	echo "publish.sh: $1" >&2
	exit 1
}

# upload COMMAND... runs the command, or only prints it in a dry run.
upload() { if $dry_run; then echo "dry run: $*"; else "$@"; fi; }

# is_published NAME:TAG reports whether the registry has the tag, and saves its manifest as $tmp/published.
# Any error but "not found" stops the script, because the tag may exist. A dry run contacts no registry.
is_published() {
	if $dry_run; then return 1; fi
	if skopeo inspect --raw "docker://$1" >"$tmp/published" 2>"$tmp/error"; then return; fi
	# The first form comes from the OCI distribution specification, and the second from Harbor.
	grep -qE ': ((manifest|name) unknown|(artifact|repository) [^ ]+ not found)' "$tmp/error" || fail "cannot check whether $1 exists: $(<"$tmp/error")"
	return 1
}

fail_overwrite() { fail "$1 already exists with different content; release a new version"; }

sha256() { sha256sum <"$1" | cut -d ' ' -f 1; }

# record_digest DESTINATION NAME DIGEST writes DIST/DESTINATION.sha256 for the workflow to attest.
record_digest() { $dry_run || echo "${3#sha256:}  $2" >"$dist/$1.sha256"; }

publish_image() {
	local archive arch digest list=localhost/orrery-release:$$
	buildah manifest create "$list"
	for archive in "$dist"/orrery_*_linux_*.tar.gz; do
		arch=$(basename "${archive##*_}" .tar.gz)
		tar -xzf "$archive" -C "$tmp" orrery
		BUILDER=buildah GOARCH=$arch ORRERY_BINARY=$tmp/orrery scripts/release/image.sh "$list-$arch" --timestamp "$commit_time"
		buildah manifest add "$list" "containers-storage:$list-$arch"
	done
	buildah manifest inspect "$list"

	# The digest depends on the compressed layers, so it is known only after an export.
	buildah manifest push --all --digestfile "$tmp/digest" "$list" "oci:$tmp/image"
	buildah manifest rm "$list"
	digest=$(<"$tmp/digest")

	local push=(skopeo copy --all --preserve-digests "oci:$tmp/image")
	if is_published "$IMAGE:$version"; then
		[[ sha256:$(sha256 "$tmp/published") == "$digest" ]] || fail_overwrite "$IMAGE:$version"
	else
		upload "${push[@]}" "docker://$IMAGE:$version"
	fi
	record_digest image "$IMAGE" "$digest"
	if $latest; then upload "${push[@]}" "docker://$IMAGE:latest"; fi
}

# The published chart uses the published image by default.
publish_chart() {
	local helm digest name=$CHART_REPOSITORY/orrery package=$tmp/orrery-$version.tgz
	helm=$(scripts/tool.sh helm)
	cp -R deploy/helm/orrery "$tmp/chart"
	sed -i "s|^  repository: \"\"|  repository: $IMAGE|" "$tmp/chart/values.yaml"
	find "$tmp/chart" -exec touch -d "@$commit_time" {} +
	"$helm" package "$tmp/chart" --destination "$tmp"
	"$helm" template "$package" --set server.keysSecret=keys | grep -F "$IMAGE:$version"

	# The manifest records a timestamp, so compare only the package.
	if is_published "$name:$version"; then
		[[ $(jq -r '.layers[0].digest' "$tmp/published") == "sha256:$(sha256 "$package")" ]] || fail_overwrite "$name:$version"
		digest=$(sha256 "$tmp/published")
	else
		upload "$helm" push "$package" "oci://$CHART_REPOSITORY" 2>&1 | tee "$tmp/pushed"
		if $dry_run; then return; fi
		digest=$(grep -m 1 -oE 'sha256:[0-9a-f]{64}' "$tmp/pushed") || fail "the upload of $name reported no digest"
	fi
	record_digest chart "$name" "$digest"
}

# PyPI accepts a second upload of an identical file.
publish_pypi() {
	local twine wheels=("$dist"/orrery_io_bin-*.whl "$dist"/orrery_io-*.whl)
	twine=$(scripts/tool.sh twine)
	"$twine" check --strict "${wheels[@]}"
	upload "$twine" upload --non-interactive "${wheels[@]}"
}

# The platform packages go first, because npm silently skips a missing optional dependency.
publish_npm() {
	local file name published tag=latest
	$latest || tag=release-${version%.*}
	for file in "$dist"/orrery-io-{bin-*-*,bin,sdk}-"$version".tgz; do
		if $dry_run; then
			npm publish --dry-run --tag "$tag" --offline --loglevel=error "$file"
			continue
		fi
		# npm rejects a second upload, so skip the files that an earlier attempt published.
		name=$(tar -xOf "$file" package/package.json | jq -r .name)
		published=$(npm view --silent "$name@$version" dist.shasum || true)
		[[ $(sha1sum <"$file") == "$published  -" ]] || npm publish --access public --tag "$tag" "$file"
	done
}

publish_nuget() {
	local package=$dist/OrreryIO.Sdk.$version.nupkg
	[[ -s $package ]] || fail "$package is missing"
	# The key is an argument, so a dry run must not print the command.
	if $dry_run; then
		echo "dry run: dotnet nuget push $package"
		return
	fi
	DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1 "$(scripts/tool.sh dotnet)" nuget push "$package" \
		--skip-duplicate --source "${NUGET_SOURCE:?set it to the URL of the feed}" --api-key "${NUGET_API_KEY:?}"
}

publish_github() {
	local files
	# gh keeps a release as a draft until it has uploaded every file.
	if ! $dry_run; then
		case $(gh release view "v$version" --json isDraft --jq .isDraft || true) in
		false) return ;;
		true) gh release delete "v$version" --yes ;;
		esac
	fi

	awk -v version="$version" '/^## / { found = $2 == version; next } found' CHANGELOG.md >"$tmp/notes"
	[[ -s $tmp/notes ]] || fail "CHANGELOG.md has no section for $version; add one"
	# The changelog's links are relative to the repository.
	sed -Ei "s|\]\(([^):#][^):]*)\)|](https://github.com/orrery-io/orrery/blob/v$version/\1)|g" "$tmp/notes"
	printf '\n%s\n' "The image is \`$IMAGE:$version\`, and the Helm chart is \`oci://$CHART_REPOSITORY/orrery\`." >>"$tmp/notes"
	mapfile -t files < <(awk '{ print $2 }' "$dist/SHA256SUMS")
	upload gh release create "v$version" --verify-tag --latest="$latest" --title "Orrery $version" --notes-file "$tmp/notes" \
		"$dist/SHA256SUMS" "${files[@]/#/$dist/}"
}

dist=$(realpath "${DIST:-dist}")
version=$(scripts/release/version.sh)
commit_time=$(git log -1 --format=%ct) # the image and the chart use it, so that a rerun builds the same bytes
case ${1-} in
--dry-run)
	dry_run=true
	latest=$(scripts/release/is-latest.sh "$version" .)
	: "${IMAGE:=localhost/orrery}" "${CHART_REPOSITORY:=localhost/charts}"
	;;
--upload)
	dry_run=false
	scripts/release/version.sh "$version" >/dev/null
	latest=$(scripts/release/is-latest.sh "$version" origin)
	: "${IMAGE:?set it to HOST/PATH}" "${CHART_REPOSITORY:?set it to HOST/PATH}"
	jq -e --arg v "$version" '.version == $v and .tag == "v" + $v' "$dist/metadata.json" >/dev/null ||
		fail "$dist is not a build of the tag v$version; check out the tag and run: scripts/release/goreleaser.sh release --clean"
	;;
*) fail "the first argument must be --dry-run or --upload" ;;
esac
shift

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
(cd "$dist" && sha256sum --check --strict --quiet SHA256SUMS)
(($#)) || set -- image chart pypi npm nuget github
for destination; do "publish_$destination"; done
