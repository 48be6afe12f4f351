#!/usr/bin/env bash
#
# What others do with this module, done with the tree as it is: installs the program by
# its version, and builds, runs and tests a program in a fresh module that embeds a node, an
# agent and a client. The version comes from a module proxy that is a folder.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

module=$(go list -m)
export CGO_ENABLED=0
cache=$(go env GOMODCACHE)
tmp=$(mktemp -d)

# The tree as it is, committed or not. Folders that are modules of their own are left
# out, as the go command does.
tree=$(
	export GIT_INDEX_FILE=$tmp/index
	git read-tree HEAD
	git add --all
	git write-tree
)
version=v0.0.0-check.$tree

cleanup() {
	chmod -R u+w "$cache/$module@$version" 2>/dev/null || true
	rm -rf "$tmp" "${cache:?}/$module@$version" "$cache/cache/download/$module/@v/$version".*
}
trap cleanup EXIT

proxy=$tmp/proxy/$module/@v
mkdir -p "$proxy"
mapfile -t others < <(git ls-tree -r --name-only "$tree" | sed -n 's|/go\.mod$||p')
git archive --format=zip --prefix="$module@$version/" -o "$proxy/$version.zip" "$tree" . "${others[@]/#/:(exclude)}"
git show "$tree:go.mod" >"$proxy/$version.mod"
printf '{"Version":"%s"}\n' "$version" >"$proxy/$version.info"
echo "$version" >"$proxy/list"
export GOPROXY=file://$tmp/proxy,$(go env GOPROXY) GONOSUMDB=$module GOFLAGS=-trimpath

echo "go install $module@$version"
(cd "$tmp" && GOBIN=$tmp/bin go install "$module@$version")
"$tmp/bin/$(basename "$module")" --version | tee "$tmp/said"
grep -qF -- "$version" "$tmp/said"

mkdir "$tmp/app"
git show "$tree:examples/embedded/main.go" >"$tmp/app/main.go"
git show "$tree:server/servertest/servertest_test.go" | sed 's/^package .*/package main_test/' >"$tmp/app/main_test.go"
cd "$tmp/app"
echo "go get $module@$version, in a fresh module"
go mod init example.org/app 2>/dev/null
go get "$module@$version" 2>/dev/null || go get "$module@$version"
go mod tidy 2>/dev/null || go mod tidy
go build -o app .
timeout -k 5 60 ./app | tee said
grep -qx 'job 1: ANYBODY THERE?' said
echo "go test, with a node of package servertest"
go test .
