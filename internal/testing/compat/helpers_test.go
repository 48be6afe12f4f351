package compat

import (
	"archive/zip"
	"bytes"
	"cmp"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const (
	releasesDir = "testdata/releases"
	waitTimeout = 2 * time.Minute
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// forEachRelease runs a parallel subtest for each directory of fixtures that has the given file.
func forEachRelease(t *testing.T, file string, test func(t *testing.T, release string)) {
	t.Helper()
	t.Parallel()
	for _, release := range releasesWith(t, file) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			t.Parallel()
			test(t, release)
		})
	}
}

// releasesWith returns the directories of fixtures that have the given file, in the order of their names.
func releasesWith(t *testing.T, file string) (releases []string) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(releasesDir, "*", file))
	if len(paths) == 0 {
		t.Fatalf("no release has the file %s", file)
	}
	for _, path := range paths {
		releases = append(releases, filepath.Dir(path))
	}
	return releases
}

// unzip returns a new directory with the content of an archive, and the time of its newest file.
func unzip(t *testing.T, path string) (dir string, modified time.Time) {
	t.Helper()
	archive, err := zip.OpenReader(path)
	check(t, err)
	defer archive.Close()
	for _, file := range archive.File {
		if file.Modified.After(modified) {
			modified = file.Modified
		}
	}
	dir = t.TempDir()
	check(t, os.CopyFS(dir, archive))
	return dir, modified
}

func writeZip(t *testing.T, path, dir string) {
	t.Helper()
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	check(t, w.AddFS(os.DirFS(dir)))
	check(t, w.Close())
	writeFile(t, path, archive.Bytes())
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	check(t, err)
	return data
}

func writeFile(t *testing.T, path string, data []byte) string {
	t.Helper()
	check(t, os.WriteFile(path, data, 0o600))
	return path
}

func readCompressed(t *testing.T, path string) *bytes.Reader {
	t.Helper()
	decoder, err := zstd.NewReader(nil)
	check(t, err)
	defer decoder.Close()
	data, err := decoder.DecodeAll(readFile(t, path), nil)
	check(t, err)
	return bytes.NewReader(data)
}

func writeCompressed(t *testing.T, path string, data []byte) {
	t.Helper()
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	check(t, err)
	writeFile(t, path, encoder.EncodeAll(data, nil))
}

func waitFor(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); !done(); time.Sleep(20 * time.Millisecond) {
		if t.Failed() || time.Now().After(deadline) {
			t.Fatalf("gave up waiting for %s", what)
		}
	}
}

// runGo runs the go command in the repository's root.
func runGo(t *testing.T, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir = repoRoot
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}

// buildOrrery builds the program and returns its path.
func buildOrrery(t *testing.T, flags ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "orrery")
	runGo(t, append([]string{"build", "-ldflags=-w", "-o", path}, flags...)...)
	return path
}

// buildTests builds a package's test binary and returns its path.
func buildTests(t *testing.T, args ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "package.test")
	runGo(t, append([]string{"test", "-c", "-o", path, "-vet=off", "-ldflags=-w"}, args...)...)
	return path
}

// runProgram returns the output of a command that must succeed.
func runProgram(t *testing.T, program string, args ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	check(t, err)
	return out
}

// startProcess starts a process, which is killed when the test ends.
func startProcess(t *testing.T, program string, args []string, log io.Writer) *processtest.Process {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Stderr = log
	p, err := processtest.Start(cmd, nil)
	check(t, err)
	t.Cleanup(p.Kill)
	return p
}

func stopProcess(t *testing.T, p *processtest.Process) {
	t.Helper()
	check(t, p.Signal(syscall.SIGTERM))
	if !p.WaitExit(waitTimeout) {
		t.Fatal("the node did not stop")
	}
	check(t, p.ExitErr)
}

func waitReady(t *testing.T, url string) {
	t.Helper()
	waitFor(t, url+" to be ready", func() bool { return processtest.CheckReady(t.Context(), url) == nil })
}

func newClient(t *testing.T, urls ...string) *client.Client {
	t.Helper()
	return newClientWithToken(t, "", urls...)
}

func newClientWithToken(t *testing.T, tokenPath string, urls ...string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Addrs: urls, TokenFile: tokenPath, IgnoreEnvironment: true, EnqueueTimeout: 30 * time.Second})
	check(t, err)
	return c
}

// startAgent runs an agent until stop is called.
func startAgent(t *testing.T, cfg agent.Config, register func(*agent.Agent)) (stop func()) {
	t.Helper()
	cfg.IgnoreEnvironment = true
	cfg.Name = cfg.ID
	cfg.Slots = 16
	cfg.Log = slog.New(slog.DiscardHandler)
	a, err := agent.New(cfg)
	check(t, err)
	register(a)
	done := make(chan error, 1)
	go func() { done <- a.Run(t.Context()) }()
	return func() {
		if err := cmp.Or(a.Close(), <-done); err != nil {
			t.Errorf("the agent failed: %v", err)
		}
	}
}

// watchDatabase returns a function that fails the test if the database file in dataDir is no longer
// the same file. A node that quarantines or loses its database rebuilds it from the leader or from
// its log, so its state hash does not show the loss.
func watchDatabase(t *testing.T, dataDir string) (checkKept func()) {
	t.Helper()
	currentPath := func() string {
		generation, err := database.FindCurrentGeneration(filepath.Join(dataDir, "db"))
		check(t, err)
		return generation.DatabasePath()
	}

	// The link prevents the file system from reusing the inode of a deleted database.
	link := filepath.Join(t.TempDir(), database.FileName)
	check(t, os.Link(currentPath(), link))
	original, err := os.Stat(link)
	check(t, err)

	return func() {
		t.Helper()
		current, err := os.Stat(currentPath())
		check(t, err)
		if !os.SameFile(original, current) {
			t.Fatalf("the node in %s discarded its database", dataDir)
		}
	}
}

// verifyCluster checks that the given number of nodes report the same state hash.
func verifyCluster(t *testing.T, c *client.Client, nodes int) {
	t.Helper()
	v, err := c.Cluster.Verify(t.Context())
	check(t, err)
	if !v.Equal || len(v.Hashes) != nodes || v.Anomalies != nil {
		t.Fatalf("verification returned %+v, want %d equal hashes and no anomalies", v, nodes)
	}
}
