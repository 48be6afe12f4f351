package testenv

import (
	"flag"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strconv"
	"testing"
)

// IsLongRun reports whether the full-size tests were requested.
func IsLongRun() bool { return os.Getenv("ORRERY_TEST_LONG") != "" }

// NormalOrLong returns its second argument if the full-size tests were requested, and its first
// argument otherwise.
func NormalOrLong[T any](normal, long T) T {
	if IsLongRun() {
		return long
	}
	return normal
}

// ShortOrNormal returns its first argument if the -short flag is set, and its second argument
// otherwise.
func ShortOrNormal[T any](short, normal T) T {
	if testing.Short() {
		return short
	}
	return normal
}

// SkipIfShort skips the test if the -short flag is set. Use it for a test that is slow under the
// race detector and exercises no concurrency beyond that of the other tests.
func SkipIfShort(tb testing.TB) {
	tb.Helper()
	if testing.Short() {
		tb.Skip("too slow for the race detector; run without -short")
	}
}

// RequireLong skips the test unless the full-size tests were requested. reason explains why the
// test is expensive.
func RequireLong(tb testing.TB, reason string) {
	tb.Helper()
	if !IsLongRun() {
		tb.Skipf("%s; run `make test-long`", reason)
	}
}

// RequireProgram skips the test unless the named program is in PATH.
func RequireProgram(tb testing.TB, name string) {
	tb.Helper()
	if _, err := exec.LookPath(name); err != nil {
		tb.Skipf("needs %s: %v", name, err)
	}
}

// RunMainWithParallelism runs a package's tests, allows at least n of them to run in parallel, and
// returns the exit code. An explicit -parallel flag overrides n. It also calls ReduceGCFrequency.
//
// Call it from TestMain if the tests mostly wait for other processes, disks or timeouts. With such
// tests, the default of one test per CPU would leave a small machine mostly idle.
func RunMainWithParallelism(m *testing.M, n int) int {
	// Set the flag before m.Run parses the command line, so that an explicit -parallel flag
	// overrides this value.
	if err := flag.Set("test.parallel", strconv.Itoa(max(n, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
	ReduceGCFrequency()
	return m.Run()
}

// ReduceGCFrequency lets the heap grow to five times its live size, as `orrery server` does for a
// small heap. Tests allocate much more than they retain, so Go's default collects too often. It
// does nothing if GOGC is set.
func ReduceGCFrequency() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
}
