package server

import (
	"bufio"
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
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/gctune"
	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/internal/processtest"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/builtin"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// The tests in this package kill real processes. The test binary executes itself as a node or an
// agent, and configures the child process with these environment variables.
const (
	roleEnv     = "ORRERY_TEST_ROLE" // one of the roles in TestMain
	dataDirEnv  = "ORRERY_TEST_DATA"
	httpAddrEnv = "ORRERY_TEST_HTTP"
	agentIDEnv  = "ORRERY_TEST_AGENT"
	// leaseEnv is the lease duration. The default is testLease.
	leaseEnv = "ORRERY_TEST_LEASE"
	// These variables set the Config fields Cluster, BootstrapExpect, Join and ClusterKeyFile.
	clusterAddrEnv     = "ORRERY_TEST_CLUSTER"
	bootstrapExpectEnv = "ORRERY_TEST_EXPECT"
	joinAddrsEnv       = "ORRERY_TEST_JOIN"
	clusterKeyFileEnv  = "ORRERY_TEST_KEY"
	// electionTimeoutEnv is Config.ElectionTimeout.
	electionTimeoutEnv = "ORRERY_TEST_ELECTION_TIMEOUT"
	// memoryBytesEnv is Config.Memory.
	memoryBytesEnv = "ORRERY_TEST_MEMORY"
	// tuneGCEnv makes the node tune its garbage collector exactly as the CLI does.
	tuneGCEnv = "ORRERY_TEST_TUNE_GC"
	// noDiskReserveEnv disables the disk reserve, so that a test can fill the disk completely.
	noDiskReserveEnv = "ORRERY_TEST_NO_RESERVE"
	// openFileLimitEnv is the node's limit on open files, and maxConnectionsEnv is Config.MaxConnections.
	openFileLimitEnv  = "ORRERY_TEST_OPEN_FILES"
	maxConnectionsEnv = "ORRERY_TEST_MAX_CONNECTIONS"
	// configJSONEnv is a JSON object with further fields of Config.
	configJSONEnv = "ORRERY_TEST_CONFIG"
	// runAsUIDEnv holds the ID of the user that the node runs as. It works only when the test runs
	// as root.
	runAsUIDEnv = "ORRERY_TEST_USER"
	// rebuildBackupEnv is the backup from which a child with the role "recover" rebuilds.
	rebuildBackupEnv = "ORRERY_TEST_BACKUP"
	// alternateBinaryEnv is the path of another build of the test binary, which the child runs instead.
	alternateBinaryEnv = "ORRERY_TEST_PROGRAM"
	// logLevelEnv is the node's minimum log level. The default is warn.
	logLevelEnv = "ORRERY_TEST_LEVEL"
)

// testTimeout is the longest that a test waits for another process. It is generous so that tests
// pass on slow machines.
const testTimeout = 2 * time.Minute

// testLease is the lease duration in tests. It is short so that a lost agent is detected quickly.
const testLease = 2 * time.Second

func TestMain(m *testing.M) {
	builtin.Main()
	role := os.Getenv(roleEnv)
	if role == "" {
		os.Exit(testenv.RunMainWithParallelism(m, 6))
	}
	if program := os.Getenv(alternateBinaryEnv); program != "" && program != os.Args[0] {
		panic(syscall.Exec(program, []string{program}, os.Environ())) // Exec returns only if it fails
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	run := map[string]func(context.Context) error{
		"node": runChildNode, "agent": runChildAgent, "worker": runChildExecAgent, "recover": runChildRecovery, "fleet": runChildFleet,
	}[role]
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runChildNode(ctx context.Context) error {
	lease := testLease
	if text := os.Getenv(leaseEnv); text != "" {
		var err error
		if lease, err = time.ParseDuration(text); err != nil {
			return err
		}
	}
	level := slog.LevelWarn
	if text := os.Getenv(logLevelEnv); text != "" {
		if err := level.UnmarshalText([]byte(text)); err != nil {
			return err
		}
	}
	cfg := Config{
		Data:           os.Getenv(dataDirEnv),
		HTTP:           os.Getenv(httpAddrEnv),
		Cluster:        os.Getenv(clusterAddrEnv),
		ClusterKeyFile: os.Getenv(clusterKeyFileEnv),
		Version:        "test",
		Tracing:        TracingConfig{FromEnvironment: true},
		// A repair means that the leader's in-memory record of attempts was wrong. No test should
		// cause that, so treat it as a bug.
		OnRepair: func(description string) { panic("the leader repaired its accounting: " + description) },
		Log:      slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level})),
	}
	cfg.OnHang = func(err error) { // exit on a hang, as the CLI does
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	cfg.ElectionTimeout, _ = time.ParseDuration(os.Getenv(electionTimeoutEnv))
	cfg.MaxConnections, _ = strconv.Atoi(os.Getenv(maxConnectionsEnv))
	if n, err := strconv.ParseUint(os.Getenv(openFileLimitEnv), 10, 64); err == nil {
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: n, Max: n}); err != nil {
			return err
		}
	}
	if os.Getenv(noDiskReserveEnv) != "" {
		cfg.DiskReserve = -1
	}
	if text := os.Getenv(joinAddrsEnv); text != "" {
		cfg.Join = strings.Split(text, ",")
	}
	if text := os.Getenv(memoryBytesEnv); text != "" {
		var err error
		if cfg.Memory, err = strconv.ParseInt(text, 10, 64); err != nil {
			return err
		}
		debug.SetMemoryLimit(memory.New(cfg.Memory).HeapLimit()) // limit the heap, as the CLI does
	} else if os.Getenv(tuneGCEnv) != "" {
		gctune.Start(ctx, memory.New(0))
	} else {
		testenv.ReduceGCFrequency()
	}
	if text := os.Getenv(bootstrapExpectEnv); text != "" {
		var err error
		if cfg.BootstrapExpect, err = strconv.Atoi(text); err != nil {
			return err
		}
	}
	if text := os.Getenv(configJSONEnv); text != "" {
		if err := json.Unmarshal([]byte(text), &cfg); err != nil {
			return err
		}
	}
	if uid, err := strconv.Atoi(os.Getenv(runAsUIDEnv)); err == nil {
		if err := syscall.Setuid(uid); err != nil {
			return err
		}
	}
	s, err := New(cfg)
	if err != nil {
		return err
	}
	go func() {
		<-s.Ready()
		if err := setLease(ctx, client.Config{Addr: s.URL(), CAFile: cfg.TLSCert, Token: cfg.Token}, lease); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		fmt.Println("ready")
	}()
	return s.Run(ctx)
}

// setLease sets the cluster's lease duration. It is idempotent.
func setLease(ctx context.Context, cfg client.Config, lease time.Duration) error {
	c, err := client.New(cfg)
	if err == nil {
		_, err = c.PatchSettings(ctx, client.SettingsChange{Values: map[string]string{"lease": lease.String()}})
	}
	return err
}

// holdPayload is the payload of a "hold" job, which runs until ReleaseFile exists.
type holdPayload struct {
	ReleaseFile string `json:"file"`
}

func runChildAgent(ctx context.Context) error {
	id := os.Getenv(agentIDEnv)
	a, err := agent.New(agent.Config{Addrs: []string{"http://" + os.Getenv(httpAddrEnv)}, ID: id, Slots: 1})
	if err != nil {
		return err
	}
	agent.Handle(a, "hold", func(ctx context.Context, j *agent.Job[holdPayload]) (string, error) {
		j.Logf("held by %s", id)
		return id, waitForFile(ctx, j.Args.ReleaseFile)
	})
	fmt.Println("ready")
	return a.Run(ctx)
}

// runChildExecAgent runs an agent with the built-in exec handler.
func runChildExecAgent(ctx context.Context) error {
	a, err := agent.New(agent.Config{Addrs: []string{"http://" + os.Getenv(httpAddrEnv)}, ID: os.Getenv(agentIDEnv), Slots: 1})
	if err != nil {
		return err
	}
	builtin.RegisterExec(a, builtin.ExecConfig{})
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
	t         *testing.T
	stderr    *testenv.LogBuffer
	startedAt time.Time
	// readySignal receives a value when the process reports that it is ready. startupTime is how
	// long the process took to become ready.
	readySignal chan bool
	startupTime time.Duration
}

// startChild starts the test binary in a role and waits until it is ready.
func startChild(t *testing.T, role string, env ...string) *childProcess {
	t.Helper()
	c := tryStartChild(t, role, env...)
	if c == nil {
		t.FailNow()
	}
	return c
}

// tryStartChild is like startChild, but if the process does not become ready, it reports the error
// and returns nil instead of stopping the test.
func tryStartChild(t *testing.T, role string, env ...string) *childProcess {
	t.Helper()
	c := spawnChild(t, role, env...)
	if !c.waitReady() {
		return nil
	}
	return c
}

// spawnChild starts the test binary in a role.
func spawnChild(t *testing.T, role string, env ...string) *childProcess {
	t.Helper()
	c := &childProcess{t: t, stderr: new(testenv.LogBuffer), startedAt: time.Now(), readySignal: make(chan bool, 1)}
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), os.Args[0])
	cmd.Env = append(os.Environ(), append(env, roleEnv+"="+role)...)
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

// waitReady waits until the process is ready. If the process exits first or times out, waitReady
// marks the test as failed, prints the process's stderr and returns false.
func (c *childProcess) waitReady() bool {
	c.t.Helper()
	select {
	case <-c.readySignal:
		c.startupTime = time.Since(c.startedAt)
		return true
	case <-c.Exited:
		c.t.Errorf("the process exited before it was ready: %v\n%s", c.ExitErr, c.stderr)
	case <-time.After(testTimeout):
		c.t.Errorf("the process was not ready after %s\n%s", testTimeout, c.stderr)
	}
	return false
}

// runUntilStartupError runs a node that is expected to fail at startup, and returns its output.
func runUntilStartupError(ctx context.Context, t *testing.T, env ...string) string {
	t.Helper()
	cmd := exec.CommandContext(ctx, os.Args[0])
	cmd.Env = append(os.Environ(), append(env, roleEnv+"=node")...)
	out, err := cmd.CombinedOutput()
	if _, ok := errors.AsType[*exec.ExitError](err); !ok {
		t.Fatalf("got %v, want the node to exit with an error", err)
	}
	return string(out)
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
func newDataDir(t *testing.T) string {
	t.Helper()
	return filepath.Join(t.TempDir(), "data")
}

func newClient(t *testing.T, addr string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Addr: addr})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// timeoutContext returns the test's context with a timeout of testTimeout.
func timeoutContext(t *testing.T) context.Context {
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
