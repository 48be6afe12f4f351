package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"runtime/pprof"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/cli/internal/bench"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/gctune"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/internal/token"
	"github.com/orrery-io/orrery/internal/workload"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newBenchCmd(a *app) *cobra.Command {
	cmd := asCommandGroup(&cobra.Command{
		Use:   "bench",
		Short: "Benchmark a running cluster",
		Long: `Benchmark a running cluster and report throughput, latency and the nodes' resource usage.

The benchmark submits jobs to a dedicated queue. When it finishes, or when you press
Ctrl-C, it executes any remaining jobs, and the cluster deletes them soon afterward.
Jobs with idempotency keys (--keys or --realistic) stay until their keys expire, which
takes a day by default (the idempotency_key_lifetime setting).

Each job has a different random payload. Jobs do nothing by default; --realistic adds an
idempotency key, log lines, a progress report and a result.

By default, each connection sends its next request when it receives the previous response
(a closed loop), which finds the maximum throughput. With --rate, requests are scheduled
at fixed times (an open loop), and latency is measured from the scheduled time.

List every node in --addr. Requests are spread across the nodes, and their CPU and memory
usage is read from /metrics. If you run the benchmark on the same machine as a node, they
compete for CPU, so the report also shows the benchmark's own CPU usage.`,
		Example: `  orrery bench submit
  orrery bench submit --batch 500 --connections 4 --payload 1kB
  orrery bench e2e --rate 5000 --duration 1m
  orrery bench latency --addr 10.0.0.1:7700,10.0.0.2:7700,10.0.0.3:7700
  orrery bench idle-agents --agents 10000 --json`,
	})
	for _, b := range []struct {
		mode    bench.Mode
		short   string
		long    string
		example string
	}{
		{
			bench.ModeSubmit, "Measure submission throughput",
			`Measure how many submitted jobs the cluster acknowledges per second. No jobs are executed
until the measurement is over.`,
			`  orrery bench submit                                  # 64 connections, one job per request
  orrery bench submit --connections 4 --batch 500
  orrery bench submit --rate 2000 --duration 30s       # latency at a fixed rate
  orrery bench submit --jobs 1000000 --batch 1000 --connections 4 --keep`,
		},
		{
			bench.ModeProcess, "Measure how fast agents empty a full queue",
			`Measure execution throughput. The benchmark fills a paused queue with --jobs jobs, connects
agents, resumes the queue, and measures the time until the last result is recorded.`,
			`  orrery bench process --jobs 500000 --agents 8 --slots 100`,
		},
		{
			bench.ModeEndToEnd, "Measure end-to-end throughput, from submission to result",
			`Measure throughput while jobs are submitted and executed concurrently. A job is counted
when its result is recorded. In a closed loop, --in-flight limits the number of unfinished
jobs, so the reported rate is sustainable.`,
			`  orrery bench e2e
  orrery bench e2e --realistic
  orrery bench e2e --work 100ms                        # slot utilization
  orrery bench e2e --rate 5000 --connections 16 --batch 1 --duration 1m`,
		},
		{
			bench.ModeLatency, "Measure job latency on an idle cluster",
			`Measure job latency on an idle cluster. Each job is submitted after the result of the
previous job is recorded, or at a fixed rate if you set --rate. The start latency is the
time from submission until an agent calls the handler.`,
			`  orrery bench latency
  orrery bench latency --rate 50 --duration 1m`,
		},
		{
			bench.ModeCalls, "Measure call throughput and latency",
			`Measure the throughput and latency of calls. Calls are spread across the agents, which
reply immediately, and nothing is stored. With --all, each call goes to every agent and
finishes when the last agent has replied.`,
			`  orrery bench calls
  orrery bench calls --rate 5000                       # latency at a fixed rate
  orrery bench calls --shared 4                        # callers share 4 connections
  orrery bench calls --all --agents 10000`,
		},
		{
			bench.ModeIdleAgents, "Measure the resource cost of idle agents",
			`Connect idle agents and report the resources that the nodes use per agent.

Memory is measured as the growth in resident memory, so use a freshly started node. A node
that has been under load reuses memory that it already allocated.`,
			`  orrery bench idle-agents --agents 10000 --duration 1m`,
		},
	} {
		cmd.AddCommand(newBenchModeCmd(a, b.mode, b.short, b.long, b.example))
	}
	cmd.AddCommand(newBenchWorkflowsCmd(a))
	return cmd
}

// benchFlags holds the flags that do not map directly to a field of bench.Config.
type benchFlags struct {
	payloadBytes     int64
	duration, warmup time.Duration
	jobRetention     time.Duration
	cpuProfilePath   string
	agentTokenFile   string
	realistic        bool
}

func newBenchModeCmd(a *app, mode bench.Mode, short, long, example string) *cobra.Command {
	cfg := bench.Config{Mode: mode, Dial: a.dial}
	var f benchFlags
	cmd := &cobra.Command{
		Use: string(mode), Short: short, Long: long, Example: example, Args: noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg.Addrs = a.nodeAddrs()
			cfg.PayloadBytes, cfg.Duration, cfg.JobRetention = int(f.payloadBytes), f.duration, f.jobRetention
			if cfg.Warmup = f.warmup; cfg.Warmup == 0 && cmd.Flags().Changed("warmup") {
				cfg.Warmup = -1
			}
			if err := validateBenchFlags(cmd, &cfg); err != nil {
				return err
			}
			if f.realistic {
				applyRealisticShape(cmd, &cfg.Shape)
			}
			var err error
			if cfg.Token, err = a.loadToken(); err != nil {
				return err
			}
			if f.agentTokenFile != "" {
				if cfg.AgentToken, err = token.ReadFirstSecret(f.agentTokenFile); err != nil {
					return exit.Failuref("", "%s", err)
				}
			}
			cfg.CAFile, cfg.TLSPins, cfg.Insecure = a.caFilePath(), a.keyPins(), a.isInsecure()
			return a.runBench(cmd.Context(), cfg, f.cpuProfilePath)
		},
	}
	registerBenchFlags(cmd, mode, &cfg, &f)
	return cmd
}

// validateBenchFlags checks the flags that specify counts, such as --connections and --agents. It
// returns an error if the user set one of them to zero.
//
// For each of these flags that the user omitted, it sets the field in cfg to zero. Package bench
// then chooses a default that suits the other flags.
func validateBenchFlags(cmd *cobra.Command, cfg *bench.Config) error {
	for name, n := range map[string]*int{
		"connections": &cfg.Connections, "batch": &cfg.BatchSize, "agents": &cfg.AgentCount, "slots": &cfg.SlotsPerAgent, "in-flight": &cfg.MaxJobsInFlight,
	} {
		switch isSet := cmd.Flags().Changed(name); {
		case isSet && *n == 0:
			return exit.Usagef("--%s cannot be 0", name)
		case !isSet:
			*n = 0
		}
	}
	return nil
}

// registerBenchFlags registers the flags that apply to mode.
func registerBenchFlags(cmd *cobra.Command, mode bench.Mode, cfg *bench.Config, f *benchFlags) {
	flags := cmd.Flags()
	c := bench.Config{Mode: mode}.WithModeDefaults()
	idle := mode == bench.ModeIdleAgents
	connections := "number of connections that send requests concurrently"
	if idle {
		connections = "number of agents that connect concurrently"
	}
	flags.IntVar(&cfg.Connections, "connections", c.Connections, connections)
	if mode != bench.ModeProcess {
		f.duration = c.Duration
		flags.Var(flagtypes.Duration(&f.duration), "duration", "length of the measurement")
	}
	if mode == bench.ModeCalls {
		flags.BoolVar(&cfg.CallAllAgents, "all", false, "send each call to all agents")
		flags.IntVar(&cfg.SharedCallConnections, "shared", 0, "number of shared connections to multiplex the calls over (default: one connection per caller)")
		f.payloadBytes = int64(c.PayloadBytes)
		flags.Var(flagtypes.ByteSize(&f.payloadBytes, 0), "payload", fmt.Sprintf("payload `size` of each call (default %dB)", c.PayloadBytes))
	}
	if !idle && mode != bench.ModeCalls {
		flags.IntVar(&cfg.BatchSize, "batch", c.BatchSize, "number of jobs per request")
		f.payloadBytes = int64(c.PayloadBytes)
		flags.Var(flagtypes.ByteSize(&f.payloadBytes, 0), "payload", fmt.Sprintf("payload `size` of each job (default %dB)", c.PayloadBytes))
		registerJobShapeFlags(cmd, &cfg.Shape, f)
		flags.StringVar(&f.agentTokenFile, "agent-token-file", "", "`file` with a join token or API token for the agents (default: your own token)")
		flags.Int64Var(&cfg.TotalJobs, "jobs", c.TotalJobs, "total number of jobs to submit, instead of running for a fixed duration")
		flags.Var(flagtypes.Duration(&f.jobRetention), "retention", "how long the cluster keeps finished jobs (default: until the benchmark has counted them)")
		flags.BoolVar(&cfg.KeepJobs, "keep", false, "leave the jobs in the cluster instead of cleaning up")
	}
	if !idle && mode != bench.ModeProcess {
		f.warmup = c.Warmup
		flags.Var(flagtypes.Duration(&f.warmup), "warmup", "how long to apply load before the measurement starts")
		flags.Float64Var(&cfg.OpenLoopJobsPerSecond, "rate", 0, "jobs or calls to send per second, in an open loop (default: closed loop)")
	}
	if mode != bench.ModeSubmit {
		flags.IntVar(&cfg.AgentCount, "agents", c.AgentCount, "number of agents")
		flags.IntVar(&cfg.SlotsPerAgent, "slots", c.SlotsPerAgent, "number of concurrent jobs per agent")
	}
	if mode == bench.ModeEndToEnd {
		flags.IntVar(&cfg.MaxJobsInFlight, "in-flight", c.MaxJobsInFlight, "maximum number of unfinished jobs in a closed loop, or -1 for no limit")
	}
	flags.StringVar(&f.cpuProfilePath, "cpuprofile", "", "write a CPU profile of the benchmark process to this `file`")
	_ = flags.MarkHidden("cpuprofile")
}

func registerJobShapeFlags(cmd *cobra.Command, shape *bench.JobShape, f *benchFlags) {
	flags := cmd.Flags()
	flags.BoolVar(&shape.Keys, "keys", false, "give each job a random idempotency key")
	flags.IntVar(&shape.LogLines, "log-lines", 0, "number of log lines, of about 80 bytes, that each job writes")
	flags.BoolVar(&shape.Progress, "progress", false, "report progress once in each job")
	flags.Var(flagtypes.ByteSize(&shape.ResultBytes, 0), "result", "`size` of each job's random result (default: no result)")
	flags.Var(flagtypes.Duration(&shape.Work), "work", "how long each job's handler sleeps; also reports slot utilization")
	flags.BoolVar(&f.realistic, "realistic", false, "shorthand for --keys --log-lines 10 --progress --result 1000B")
}

// applyRealisticShape implements --realistic. Flags that the user set take precedence.
func applyRealisticShape(cmd *cobra.Command, shape *bench.JobShape) {
	isSet := cmd.Flags().Changed
	shape.Keys = shape.Keys || !isSet("keys")
	shape.Progress = shape.Progress || !isSet("progress")
	if !isSet("log-lines") {
		shape.LogLines = workload.LogLines
	}
	if !isSet("result") {
		shape.ResultBytes = workload.ResultBytes
	}
}

// runBench runs the benchmark and prints its report, even if the report is incomplete or
// inconsistent.
func (a *app) runBench(ctx context.Context, cfg bench.Config, profile string) error {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gctune.MaxGCPercent) // collect less often, to leave CPU for a node on this machine
	}
	if profile != "" {
		file, err := os.Create(profile)
		if err != nil {
			return exit.Failuref("", "%s", err)
		}
		defer file.Close()
		if err := pprof.StartCPUProfile(file); err != nil {
			return exit.Failuref("", "%s", err)
		}
		defer pprof.StopCPUProfile()
	}
	line := bench.NewProgressLine(a.out)
	cfg.OnProgress = line.Update
	rep, err := bench.Run(ctx, cfg)
	line.Clear()
	if rep != nil {
		if a.out.JSONMode {
			if err := a.out.PrintJSON(rep); err != nil {
				return err
			}
		} else if err := bench.PrintReport(a.out, rep); err != nil {
			return err
		}
	}
	if usageErr, ok := errors.AsType[*bench.UsageError](err); ok {
		return exit.Usagef("%s", usageErr)
	}
	return err
}

func newBenchWorkflowsCmd(a *app) *cobra.Command {
	var cfg bench.WorkflowConfig
	cmd := &cobra.Command{
		Use:   "workflows",
		Short: "Measure workflow throughput and latency",
		Long: `Measure runs of a workflow that consists of sequential no-op jobs. The benchmark first
measures latency with one run at a time, then throughput with many concurrent runs.`,
		Example: `  orrery bench workflows
  orrery bench workflows --steps 10 --runs 5000`,
		Args: noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			secret, err := a.loadToken()
			if err != nil {
				return err
			}
			cfg.Client = client.Config{Addrs: a.nodeAddrs(), Dial: a.dial, Token: secret, CAFile: a.caFilePath(), Pins: a.keyPins(), Insecure: a.isInsecure(), UserAgent: "orrery-bench"}
			cfg.Agent = agent.Config{Addrs: a.nodeAddrs(), Dial: a.dial, Token: secret, CAFile: a.caFilePath(), Pins: a.keyPins(), Insecure: a.isInsecure()}
			rep, err := bench.MeasureWorkflows(cmd.Context(), cfg)
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSON(rep)
			}
			a.out.Printf("%s runs/s: %s runs of %s\n", output.FormatThousands(int64(rep.RunsPerSecond)), output.FormatThousands(int64(rep.TotalRuns)), textutil.FormatCount(int64(rep.StepsPerRun), "step"))
			a.out.Printf("latency of a single run: %.3g ms (p50), %.3g ms (p99)\n", rep.SingleRunP50Millis, rep.SingleRunP99Millis)
			return a.out.Err()
		},
	}
	flags := cmd.Flags()
	flags.IntVar(&cfg.StepsPerRun, "steps", 3, "number of steps per run")
	flags.IntVar(&cfg.TotalRuns, "runs", 20_000, "total number of runs to start")
	flags.IntVar(&cfg.LatencySampleRuns, "latency-runs", 200, "number of runs to time one at a time")
	flagtypes.RestrictRange(cmd, "latency-runs", &cfg.LatencySampleRuns, 1, 1_000_000, strconv.Itoa)
	flags.IntVar(&cfg.RunsPerRequest, "batch", 100, "number of runs to start per request")
	flags.IntVar(&cfg.Connections, "connections", 16, "number of connections that send requests concurrently")
	flags.IntVar(&cfg.MaxRunsInFlight, "in-flight", 2500, "maximum number of unfinished runs")
	flags.IntVar(&cfg.AgentCount, "agents", 2, "number of agents")
	flags.IntVar(&cfg.SlotsPerAgent, "slots", 500, "number of concurrent jobs per agent")
	return cmd
}
