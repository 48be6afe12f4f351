# Common development tasks. Only Go and git are needed for `build` and `test`.

.PHONY: build release test lint generate check test-long test-mutants bench

# Go compiles every package again when these settings change. All targets use those of
# scripts/check.sh, so that they share their entries in the build cache with each other and with CI.
export CGO_ENABLED := 0
export GOFLAGS := $(filter-out -trimpath,$(shell go env GOFLAGS)) -trimpath

# Build ./orrery as a static binary.
build:
	go build -o orrery .

# Build the archives, packages and SDKs in dist/. See docs/internals/releasing.md.
release:
	scripts/release/goreleaser.sh release --clean --snapshot

# Run the default tests.
test:
	go test work

# Check formatting, linters, spelling, go.mod and generated code.
lint:
	scripts/check.sh lint spelling generated

# Regenerate Go code, api/openapi.json and the types of the SDKs and the dashboard. Needs Node.js.
# Some go:generate directives run `go test` to write documents from the compiled code. They run in
# a second pass, after the Go code has been generated.
generate:
	go generate -skip 'go test' work
	go generate -run 'go test' work
	scripts/typegen/generate-types.sh

# Run everything that CI runs. Needs GNU coreutils, a C compiler, Node.js, Python and Chromium.
check:
	scripts/check.sh

# Run the full version of every check, and the fuzzers. `scripts/check.sh --help` lists the steps.
# After an interruption or a failure, it skips what has already passed on identical files.
test-long:
	scripts/check.sh --long

# Remove one safeguard at a time and check that a test fails. Run it as root.
test-mutants:
	scripts/mutants.sh

# Measure the standard workloads, every feature, backups, failovers and push delivery. Then compare Orrery with other systems, which needs micromamba and root.
bench: build
	scripts/bench.sh ./orrery
	scripts/bench/features.sh ./orrery
	scripts/bench/backup.sh ./orrery
	scripts/bench/recovery.py ./orrery
	scripts/chaos.sh --failover 20 --program ./orrery
	ORRERY_BINARY="$(CURDIR)/orrery" scripts/languages.sh --bench
	scripts/bench/resources/resources.sh ./orrery
	scripts/bench/peers/peers.sh
