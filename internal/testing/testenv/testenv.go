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

// RunMain runs a package's tests with settings that make them faster, and returns the exit code.
// Call it from TestMain. Explicit flags and environment variables override the settings:
//   - At least four tests run in parallel, because tests often wait for files and processes.
//   - Temporary files are kept in memory if possible, which saves a third of a cluster test's CPU
//     time. Long runs and benchmarks use the disk.
//   - An enqueue may take 30 seconds, because a test machine can pause for several.
//   - It calls ReduceGCFrequency.
func RunMain(m *testing.M) int {
	_ = flag.Set("test.parallel", strconv.Itoa(max(4, runtime.GOMAXPROCS(0))))
	flag.Parse()

	needsDisk := IsLongRun() || flag.Lookup("test.bench").Value.String() != ""
	if !needsDisk && os.Getenv("TMPDIR") == "" && isMemoryDirUsable() {
		useMemoryDir()
	}
	if os.Getenv("ORRERY_ENQUEUE_TIMEOUT") == "" {
		_ = os.Setenv("ORRERY_ENQUEUE_TIMEOUT", "30s")
	}

	ReduceGCFrequency()
	return m.Run()
}

const memoryDir = "/dev/shm"

func useMemoryDir() { _ = os.Setenv("TMPDIR", memoryDir) }

// UseDisk puts new temporary files on the disk until the test ends, despite RunMain.
func UseDisk(tb testing.TB) {
	if os.Getenv("TMPDIR") == memoryDir {
		_ = os.Unsetenv("TMPDIR")
		tb.Cleanup(useMemoryDir)
	}
}

// ReduceGCFrequency lets the heap grow to five times its live size, as `orrery server` does for a
// small heap. Tests allocate much more than they retain, so Go's default collects too often. It
// does nothing if GOGC is set.
func ReduceGCFrequency() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
}

// NoError stops the test if err is not nil.
func NoError(tb testing.TB, err error) {
	if err != nil {
		tb.Helper()
		tb.Fatal(err)
	}
}
