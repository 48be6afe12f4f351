//go:build linux

package chaos

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/orrery-io/orrery/server/builtin"
)

// scripts/chaos.sh sets most of these flags.
var (
	flagMode = flag.String("chaos", "", "mode: quick, soak, failover, single (one node), schedules (no faults), trees, push, backup, power, sdks or sdks-full; "+
		"if empty, only the checkers' unit tests run")
	flagSeed        = flag.Uint64("seed", 0, "seed of the fault plan; 0 derives a seed from the clock")
	flagDuration    = flag.Duration("duration", 0, "duration of the fault phase; 0 uses the mode's default")
	flagBinary      = flag.String("binary", "", "path of the orrery binary, built with the chaos tag")
	flagHistoryDir  = flag.String("keep", "", "directory in which to save the history of a failed run")
	flagFaults      = flag.String("faults", "", "comma-separated list of faults to inject; empty selects all")
	flagNodes       = flag.Int("nodes", 0, "number of nodes; 0 uses the mode's default")
	flagLeaderKills = flag.Int("kills", 30, "number of leaders to kill in failover mode")
	flagPowerCuts   = flag.Int("cuts", 100, "number of power cuts in power mode")
	flagSchedules   = flag.Int("schedules", 10_000, "number of schedules to create in schedules mode")
	flagAgentCount  = flag.Int("workers", 3, "number of agents in schedules mode")
	flagNet         = flag.String("net", "", "network between the nodes: proxies or spaces (network namespaces); if empty, the seed decides")
	flagLease       = flag.Duration("lease", 0, "fixed lease duration for agents; 0 starts with 3s and lets faults change it")
	flagSDKAgents   = flag.String("sdk-agents", "", "directory with a copy of the agents in testdata, from which they can import the SDKs")
	flagScenarios   = flag.String("scenarios", "", "regular expression that selects scenarios in the sdks modes")
	flagDir         = flag.String("folder", "", "directory for the nodes' data and logs; empty uses a temporary directory")
)

const (
	roleEnv        = "ORRERY_CHAOS_ROLE" // selects the role of a child process
	sandboxRole    = "inside"
	agentConfigEnv = "ORRERY_CHAOS_AGENT"
)

// TestMain runs the test binary in the role that roleEnv selects, such as an agent or a command.
// When the suite is started as root, TestMain reruns it in new namespaces, so that the suite's
// mounts and processes are removed when it exits.
func TestMain(m *testing.M) {
	builtin.Main()
	switch role := os.Getenv(roleEnv); role {
	case commandRole, detachedChildRole:
		if err := runStubbornCommandChild(role); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	case "agent", treeAgentRole, pushEndpointRole:
		run := map[string]func(context.Context) error{"agent": runAgent, treeAgentRole: runTreeAgent, pushEndpointRole: servePushEndpoint}[role]
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
		err := run(ctx)
		stop()
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	case bufferedRole, noSyncRole:
		fmt.Fprintln(os.Stderr, execFiltered(role, os.Args[1:]))
		os.Exit(1)
	case sandboxRole:
		if err := setUpSandbox(); err != nil {
			fmt.Fprintln(os.Stderr, "chaos:", err)
			os.Exit(1)
		}
		os.Exit(m.Run())
	}
	flag.Parse()
	if *flagMode == "" || os.Geteuid() != 0 {
		os.Exit(m.Run())
	}
	os.Exit(reexecInSandbox())
}

// reexecInSandbox reruns the current command in new mount, PID and network namespaces.
func reexecInSandbox() int {
	cmd := exec.Command(os.Args[0], os.Args[1:]...)
	cmd.Env = append(os.Environ(), roleEnv+"="+sandboxRole)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = nil, os.Stdout, os.Stderr
	cmd.SysProcAttr = sandboxAttrs()
	if err := cmd.Start(); err != nil {
		fmt.Fprintf(os.Stderr, "chaos: cannot create namespaces (%v); run as a non-root user to test without them\n", err)
		return 1
	}
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		for range signals {
			_ = cmd.Process.Kill() // this kills every process in the namespace
		}
	}()
	if err := cmd.Wait(); err != nil {
		return 1
	}
	return 0
}

// inSandbox reports whether the suite is running as root in its own namespaces.
func inSandbox() bool { return os.Getenv(roleEnv) == sandboxRole }

// TestChaos runs the suite.
func TestChaos(t *testing.T) {
	if *flagMode == "" {
		t.Skip("run this test with scripts/chaos.sh")
	}
	seed := *flagSeed
	if seed == 0 {
		seed = uint64(time.Now().UnixNano()) % 1_000_000_000
	}
	var only []string
	if *flagFaults != "" {
		only = strings.Split(*flagFaults, ",")
	}
	opts := runOptions{mode: *flagMode, seed: seed, faultPhaseDuration: *flagDuration, nodeCount: *flagNodes, leaderKillCount: *flagLeaderKills, powerCutCount: *flagPowerCuts, scheduleCount: *flagSchedules, agentCount: *flagAgentCount, onlyFaults: only, orreryBinary: *flagBinary, failureArtifactsDir: *flagHistoryDir, networkKind: *flagNet, lease: *flagLease}
	if err := opts.applyDefaults(); err != nil {
		t.Fatal(err)
	}
	switch opts.mode {
	case "schedules":
		runTickLagMode(t, opts)
	case "trees":
		runTreeMode(t, opts)
	case "backup":
		runBackupMode(t, opts)
	case "power":
		runPowerMode(t, opts)
	case "push":
		runPushMode(t, opts)
	case "sdks", "sdks-full":
		runSDKMode(t, opts)
	default:
		runChaos(t, opts)
	}
}
