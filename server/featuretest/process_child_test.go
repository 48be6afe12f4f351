package featuretest

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"testing"
	"time"

	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/internal/overload/gctune"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/builtin"
	"github.com/orrery-io/orrery/server/internal/seam"
)

// The tests in process_*_test.go cover what only a real process can show. They run one at a time, and
// must pass even if the whole machine stalls for several seconds. Larger ones need the build tag "long".

// testTimeout is the longest that a test waits for another process.
const testTimeout = 2 * time.Minute

// childEnv is the environment variable that turns the test binary into a child process. It holds a
// childConfig as JSON.
const childEnv = "ORRERY_TEST_CHILD"

// childConfig configures a child process.
type childConfig struct {
	server.Config
	OnHang struct{} // hide the field of Config that JSON cannot encode

	Role          string   // the default is nodeRole
	Args          []string // described by each role
	LogLevel      slog.Level
	TuneGC        bool // tune the garbage collector as the CLI does
	OpenFileLimit uint64
	UID           int
	TempDir       string
	Program       string // another build of the test binary to run instead

	MaxRetainedLogBytes int64
}

// option changes the configuration of a child process.
type option func(*childConfig)

func withRole(role string, args ...string) option {
	return func(c *childConfig) { c.Role, c.Args = role, args }
}

func withOpenFileLimit(n uint64) option { return func(c *childConfig) { c.OpenFileLimit = n } }
func withBootstrapExpect(n int) option  { return func(c *childConfig) { c.BootstrapExpect = n } }
func standalone(c *childConfig)         { c.Cluster, c.ClusterKeyFile = "", "" }

// childEnviron returns the environment for a child process.
func childEnviron(t testing.TB, options ...option) []string {
	t.Helper()
	cfg := childConfig{Role: nodeRole, TempDir: os.Getenv("TMPDIR")}
	for _, apply := range options {
		apply(&cfg)
	}
	text, err := json.Marshal(cfg)
	mustSucceed(t, err)
	return append(os.Environ(), childEnv+"="+string(text), "TMPDIR="+cfg.TempDir)
}

var (
	childRoles = map[string]func(context.Context, childConfig) error{}
	nodeRole   = defineRole("node", runChildNode)
	agentRole  = defineRole("agent", runChildAgent)
)

func defineRole(name string, run func(context.Context, childConfig) error) string {
	childRoles[name] = run
	return name
}

func TestMain(m *testing.M) {
	builtin.Main()
	config := os.Getenv(childEnv)
	if config == "" {
		os.Exit(testenv.RunMain(m))
	}
	if err := runChild(config); err != nil {
		exitChild(err)
	}
}

func exitChild(err error) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

func runChild(config string) error {
	var cfg childConfig
	if err := json.Unmarshal([]byte(config), &cfg); err != nil {
		return err
	}
	if cfg.Program != "" && cfg.Program != os.Args[0] {
		return syscall.Exec(cfg.Program, []string{cfg.Program}, os.Environ())
	}
	if n := cfg.OpenFileLimit; n != 0 {
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: n, Max: n}); err != nil {
			return err
		}
	}
	if cfg.UID != 0 {
		if err := syscall.Setuid(cfg.UID); err != nil {
			return err
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	switch {
	case cfg.Memory != 0:
		debug.SetMemoryLimit(memory.New(cfg.Memory).HeapLimit()) // as the CLI does
	case cfg.TuneGC:
		gctune.Start(ctx, memory.New(0))
	default:
		testenv.ReduceGCFrequency()
	}
	return childRoles[cfg.Role](ctx, cfg)
}

func runChildNode(ctx context.Context, child childConfig) error {
	cfg := child.Config
	cfg.Version = "test"
	cfg.Log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: child.LogLevel}))
	cfg.OnHang = exitChild
	s, _, err := server.NewSimulated(cfg, seam.Overrides{NewNode: func(c cluster.Config) (*cluster.Node, error) {
		c.MaxRetainedLogBytes = cmp.Or(child.MaxRetainedLogBytes, c.MaxRetainedLogBytes)
		return cluster.New(c)
	}})
	if err != nil {
		return err
	}
	go func() {
		<-s.Ready()
		fmt.Println("ready")
	}()
	return s.Run(ctx)
}

// runChildAgent runs an agent, whose ID and node URL are the arguments. It handles "exec" jobs, and
// "hold" jobs, which return the agent's ID once the file named by the payload exists.
func runChildAgent(ctx context.Context, cfg childConfig) error {
	id := cfg.Args[0]
	a, err := agent.New(agent.Config{ID: id, Addrs: cfg.Args[1:], Slots: 1})
	if err != nil {
		return err
	}
	builtin.RegisterExec(a, builtin.ExecConfig{})
	agent.Handle(a, "hold", func(ctx context.Context, j *agent.Job[string]) (string, error) {
		return id, waitForFile(ctx, j.Args)
	})
	fmt.Println("ready")
	return a.Run(ctx)
}

// waitForFile polls until the file exists. Tests signal child processes with files because that
// also works while a child is paused.
func waitForFile(ctx context.Context, file string) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if _, err := os.Stat(file); err == nil {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// childProcess is a process started by a test. It is killed when the test ends.
type childProcess struct {
	*processtest.Process
	t         testing.TB
	stderr    *testenv.LogBuffer
	startedAt time.Time
	// readySignal receives a value when the process reports that it is ready. startupTime is how
	// long the process took to become ready.
	readySignal chan bool
	startupTime time.Duration
}

// startChild is like spawnChild, but waits until the process is ready.
func startChild(t testing.TB, options ...option) *childProcess {
	t.Helper()
	c := spawnChild(t, options...)
	c.waitReady()
	return c
}

// spawnChild starts the test binary as a child process.
func spawnChild(t testing.TB, options ...option) *childProcess {
	t.Helper()
	c := &childProcess{t: t, stderr: new(testenv.LogBuffer), startedAt: time.Now(), readySignal: make(chan bool, 1)}
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), os.Args[0])
	cmd.Env = childEnviron(t, options...)
	out, stdout := io.Pipe()
	cmd.Stdout, cmd.Stderr = stdout, c.stderr
	var err error
	if c.Process, err = processtest.Start(cmd, func() { _ = stdout.Close() }); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer out.Close()
		for lines := bufio.NewScanner(out); lines.Scan(); {
			if lines.Text() == "ready" {
				c.readySignal <- true
			}
		}
	}()
	t.Cleanup(c.Kill)
	return c
}

func (c *childProcess) waitReady() {
	c.t.Helper()
	select {
	case <-c.readySignal:
		c.startupTime = time.Since(c.startedAt)
	case <-c.Exited:
		c.t.Fatalf("the process exited before it was ready: %v\n%s", c.ExitErr, c.stderr)
	case <-time.After(testTimeout):
		c.t.Fatalf("the process was not ready after %s\n%s", testTimeout, c.stderr)
	}
}

// runUntilStartupError runs a node that is expected to fail at startup, and returns its output.
func runUntilStartupError(t *testing.T, options ...option) string {
	t.Helper()
	return spawnChild(t, options...).waitForFailure()
}

// waitForFailure waits until the process exits with an error, and returns its output.
func (c *childProcess) waitForFailure() string {
	c.t.Helper()
	if !c.WaitExit(testTimeout) || c.ExitErr == nil {
		c.t.Fatalf("the process did not exit with an error:\n%s", c.stderr)
	}
	return c.stderr.String()
}

func (c *childProcess) signal(sig os.Signal) {
	c.t.Helper()
	if err := c.Signal(sig); err != nil {
		c.t.Fatalf("send signal %q: %v\n%s", sig, err, c.stderr)
	}
}

// stop sends SIGTERM to the process and fails the test unless it exits cleanly.
func (c *childProcess) stop() {
	c.t.Helper()
	c.signal(syscall.SIGTERM)
	if !c.WaitExit(testTimeout) {
		c.t.Fatal("the process did not exit")
	}
	if exit, ok := errors.AsType[*exec.ExitError](c.ExitErr); ok {
		c.t.Fatalf("the process failed: %v\n%s", exit, c.stderr)
	}
}

// newDataDir returns the path of a data directory that does not exist yet, inside a temporary
// directory.
func newDataDir(t testing.TB) string {
	t.Helper()
	return filepath.Join(t.TempDir(), "data")
}

func newClient(t testing.TB, addr string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Addr: addr})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// timeoutContext returns the test's context with a timeout of testTimeout.
func timeoutContext(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func mustSucceed(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
