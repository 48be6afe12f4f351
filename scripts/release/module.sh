#!/usr/bin/env bash
#
# Checks that other programs can use the Go modules as they are in the working tree. A temporary
# directory serves as the module proxy.
#
#   scripts/release/module.sh [CHECK...]
#
# Checks (default: all):
#   sdk       importing the SDK upgrades none of an application's dependencies
#   install   `go install` by version builds the binary
#   children  a new module that requires only the SDK runs a job with children, on a node from
#             ORRERY_BINARY or else from the install check
#   embed     a new module embeds a node, an agent and a client, and tests with servertest

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

repo=$PWD
module=github.com/orrery-io/orrery
mapfile -t nested < <(scripts/gomod.sh list)
cache=$(go env GOMODCACHE)
tmp=$(mktemp -d)

# Store the working tree, including uncommitted changes, as a git tree object.
export GIT_INDEX_FILE=$tmp/index
git read-tree HEAD
git add --all
# A unique version keeps these files from being mistaken for a release in the module cache.
version=v0.0.0-check.$(git write-tree)
for file in go.mod "${nested[@]/%//go.mod}"; do
	blob=$(sed -E "s|($module/[^ ]+) v[^ ]+|\1 $version|" "$file" | git hash-object -w --stdin)
	git update-index --cacheinfo "100644,$blob,$file"
done
tree=$(git write-tree)
unset GIT_INDEX_FILE

cleanup() {
	local path
	for path in "$module" "${nested[@]/#/$module/}"; do
		chmod -R u+w "$cache/$path@$version" 2>/dev/null || true
		rm -rf "${cache:?}/$path@$version" "$cache/cache/download/$path/@v/$version".*
	done
	rm -rf "$tmp"
}
trap cleanup EXIT

# publish PATH TREE adds a module to the proxy. It leaves out nested modules, as the go command does.
publish() {
	local others proxy=$tmp/proxy/$1/@v
	mkdir -p "$proxy"
	mapfile -t others < <(git ls-tree -r --name-only "$2" | sed -n 's|/go\.mod$||p')
	git archive --format=zip --prefix="$1@$version/" -o "$proxy/$version.zip" "$2" . "${others[@]/#/:(exclude)}"
	git show "$2:go.mod" >"$proxy/$version.mod"
	printf '{"Version":"%s"}\n' "$version" >"$proxy/$version.info"
	echo "$version" >"$proxy/list"
}

check_sdk() {
	go mod init example.org/app
	cat >main.go <<-EOF
		package main
		import (
			_ "github.com/prometheus/client_golang/prometheus"
			_ "go.opentelemetry.io/otel"
			_ "google.golang.org/grpc"
		)
		func main() {}
	EOF
	# These versions are old, so that any upgrade by the SDK shows.
	go get github.com/prometheus/client_golang@v1.20.5 go.opentelemetry.io/otel@v1.31.0 google.golang.org/grpc@v1.67.1
	go mod tidy
	linked_modules >before

	echo "package main" >orrery.go
	printf 'import _ "%s"\n' "$module"/sdk/go/{agent,agent/agenttest,client,otelorrery,outbox,task,task/tasktest} >>orrery.go
	go get "$module"/sdk/go{,/otelorrery}"@$version"
	go mod tidy
	linked_modules >after
	if grep -vxFf after before; then
		echo "module.sh: importing the SDK upgraded the modules above" >&2
		exit 1
	fi
	go build "$module"/sdk/go/{agent/agenttest,otelorrery,outbox,task,task/tasktest}
}

linked_modules() { go list -deps -f '{{with .Module}}{{.Path}} {{.Version}}{{end}}' . | sort -u; }

check_install() {
	GOBIN=$PWD go install "$module@$version"
	./orrery --version | tee output
	grep -qF -- "$version" output
}

check_children() {
	cp "$repo/scripts/release/testdata/module_test.go" .
	go mod init example.org/app
	go get "$module/sdk/go@$version"
	go mod tidy
	if grep -F "$module v" go.mod; then
		echo "module.sh: the SDK requires the server's module" >&2
		exit 1
	fi
	ORRERY_BINARY=${ORRERY_BINARY:-$tmp/install/orrery} go test -vet=off .
}

check_embed() {
	cp "$repo/examples/embedded/main.go" .
	sed 's/^package .*/package main_test/' "$repo/server/servertest/servertest_test.go" >main_test.go
	go mod init example.org/app
	go get "$module@$version"
	go mod tidy
	go build -o app .
	timeout -k 5 60 ./app | tee output
	grep -qx 'job 1: ANYBODY THERE?' output
	go test .
}

publish "$module" "$tree"
for dir in "${nested[@]}"; do publish "$module/$dir" "$(git rev-parse "$tree:$dir")"; done
GOPROXY=file://$tmp/proxy,$(go env GOPROXY)
export GOPROXY GONOSUMDB=$module GOFLAGS=-trimpath GOWORK=off CGO_ENABLED=0

(($#)) || set -- sdk install children embed
for name; do
	echo "--- $name"
	mkdir "$tmp/$name"
	cd "$tmp/$name"
	"check_$name"
done
