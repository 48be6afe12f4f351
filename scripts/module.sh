#!/usr/bin/env bash
#
# Checks that other programs can use this module as it is in the working tree. Installs the binary
# with `go install`, and then builds, runs and tests a new module that embeds a node, an agent and
# a client. A temporary directory serves as the module proxy.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

module=$(go list -m)
export CGO_ENABLED=0
cache=$(go env GOMODCACHE)
tmp=$(mktemp -d)

# Store the working tree, including uncommitted changes, as a git tree object. The git archive
# command below turns that tree into the module's zip file. It leaves out nested modules, as the go
# command does.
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
GOPROXY=file://$tmp/proxy,$(go env GOPROXY)
export GOPROXY GONOSUMDB=$module GOFLAGS=-trimpath

echo "go install $module@$version"
(cd "$tmp" && GOBIN=$tmp/bin go install "$module@$version")
"$tmp/bin/$(basename "$module")" --version | tee "$tmp/output"
grep -qF -- "$version" "$tmp/output"

mkdir "$tmp/app"
git show "$tree:examples/embedded/main.go" >"$tmp/app/main.go"
git show "$tree:server/servertest/servertest_test.go" | sed 's/^package .*/package main_test/' >"$tmp/app/main_test.go"
cd "$tmp/app"
echo "go get $module@$version, in a fresh module"
go mod init example.org/app 2>/dev/null
go get "$module@$version" 2>/dev/null || go get "$module@$version"
go mod tidy 2>/dev/null || go mod tidy
go build -o app .
timeout -k 5 60 ./app | tee output
grep -qx 'job 1: ANYBODY THERE?' output
echo "go test, using package servertest"
go test .
