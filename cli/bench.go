package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"runtime/pprof"
	"time"

	"github.com/orrery-io/orrery/cli/internal/bench"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/gctune"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newBenchCmd(a *app) *cobra.Command {
	cmd := asCommandGroup(&cobra.Command{
		Use:   "bench",
		Short: "Measure a running cluster",
		Long: `Measure a running cluster: put load on it, and tell what it did, how long that took
and what the nodes used. Jobs are no-ops in a queue of their own; what is left of
them is executed at the end and on Ctrl-C, and deleted by the cluster soon after.

With --rate requests are due at fixed times (an open loop), and latencies count from
then; without it each connection sends the next request after the answer to the last
(a closed loop), which finds the highest rate.

Name every node with --addr: they are loaded in turn, and the processors and the
memory that they use come from their /metrics. A bench on the machine of the nodes
takes processors from them; the last line says how much.`,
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
			bench.ModeSubmit, "Measure submissions: acknowledged jobs per second",
			`Measure submissions alone: nobody executes the jobs until the measurement is over.`,
			`  orrery bench submit                                  # 64 connections, single jobs
  orrery bench submit --connections 4 --batch 500
  orrery bench submit --rate 2000 --duration 30s       # latency at a rate
  orrery bench submit --jobs 1000000 --batch 1000 --connections 4 --keep`,
		},
		{
			bench.ModeProcess, "Measure execution: how fast a full queue is emptied",
			`Measure execution: fill a paused queue with --jobs, connect agents, resume the
queue, and measure until the last result is recorded.`,
			`  orrery bench process --jobs 500000 --agents 8 --slots 100`,
		},
		{
			bench.ModeEndToEnd, "Measure submitting and executing at the same time",
			`Measure submitting and executing at the same time. A job counts when its result is
recorded. In a closed loop there are at most --in-flight jobs between submission and
result, so that the rate is one that lasts.`,
			`  orrery bench e2e
  orrery bench e2e --rate 5000 --connections 16 --batch 1 --duration 1m`,
		},
		{
			bench.ModeLatency, "Measure how long a job takes while nothing else is to do",
			`Measure the latency of a system without load: one job after another, each submitted
when the one before is recorded; with --rate so many per second. "start" is the time
from the submission until the handler is called in an agent.`,
			`  orrery bench latency
  orrery bench latency --rate 50 --duration 1m`,
		},
		{
			bench.ModeCalls, "Measure calls: how fast agents answer at once",
			`Measure calls: agents answer at once, each in its turn, and nothing is recorded. With
--all every call is one to all agents, and ends when the last has answered.`,
			`  orrery bench calls
  orrery bench calls --rate 5000                       # latency at a rate
  orrery bench calls --shared 4                        # many callers of one program
  orrery bench calls --all --agents 10000`,
		},
		{
			bench.ModeIdleAgents, "Measure what connected agents cost that have nothing to do",
			`Connect agents, hold them, and tell what the nodes need for each of them. Memory is
what the resident memory grew by, so measure a node that has just been started: one
that has worked has room already.`,
			`  orrery bench idle-agents --agents 10000 --duration 1m`,
		},
	} {
		cmd.AddCommand(newBenchModeCmd(a, b.mode, b.short, b.long, b.example))
	}
	cmd.AddCommand(newBenchWorkflowsCmd(a))
	return cmd
}

// benchFlags are those that bench.Config has in another form.
type benchFlags struct {
	payloadBytes     int64
	duration, warmup time.Duration
	jobRetention     time.Duration
	cpuProfilePath   string
}

func newBenchModeCmd(a *app, mode bench.Mode, short, long, example string) *cobra.Command {
	cfg := bench.Config{Mode: mode}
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
			var err error
			if cfg.Token, err = a.loadToken(); err != nil {
				return err
			}
			cfg.CAFile, cfg.TLSPins, cfg.Insecure = a.caFilePath(), a.keyPins(), a.isInsecure()
			return a.runBench(cmd.Context(), cfg, f.cpuProfilePath)
		},
	}
	registerBenchFlags(cmd, mode, &cfg, &f)
	return cmd
}

// validateBenchFlags refuses zero, which is no number of anything here, and leaves what was
// not given to the defaults: they depend on what was.
func validateBenchFlags(cmd *cobra.Command, cfg *bench.Config) error {
	for name, n := range map[string]*int{
		"connections": &cfg.Connections, "batch": &cfg.BatchSize, "agents": &cfg.AgentCount, "slots": &cfg.SlotsPerAgent, "in-flight": &cfg.MaxJobsInFlight,
	} {
		switch isSet := cmd.Flags().Changed(name); {
		case isSet && *n == 0:
			return exit.Usagef("--%s 0 would do nothing", name)
		case !isSet:
			*n = 0
		}
	}
	return nil
}

// registerBenchFlags declares the flags that mean something in a mode.
func registerBenchFlags(cmd *cobra.Command, mode bench.Mode, cfg *bench.Config, f *benchFlags) {
	flags := cmd.Flags()
	c := bench.Config{Mode: mode}.WithModeDefaults()
	idle := mode == bench.ModeIdleAgents
	connections := "how many connections send requests at the same time"
	if idle {
		connections = "how many agents connect at the same time"
	}
	flags.IntVar(&cfg.Connections, "connections", c.Connections, connections)
	if mode != bench.ModeProcess {
		f.duration = c.Duration
		flags.Var(flagtypes.Duration(&f.duration), "duration", "for how long to measure")
	}
	if mode == bench.ModeCalls {
		flags.BoolVar(&cfg.CallAllAgents, "all", false, "call all agents at once")
		flags.IntVar(&cfg.SharedCallConnections, "shared", 0, "how many connections the callers share (default: each has one)")
		f.payloadBytes = int64(c.PayloadBytes)
		flags.Var(flagtypes.ByteSize(&f.payloadBytes, 0), "payload", fmt.Sprintf("`size` of a call's payload (default %dB)", c.PayloadBytes))
	}
	if !idle && mode != bench.ModeCalls {
		flags.IntVar(&cfg.BatchSize, "batch", c.BatchSize, "how many jobs one request submits")
		f.payloadBytes = int64(c.PayloadBytes)
		flags.Var(flagtypes.ByteSize(&f.payloadBytes, 0), "payload", fmt.Sprintf("`size` of a job's payload (default %dB)", c.PayloadBytes))
		flags.Int64Var(&cfg.TotalJobs, "jobs", c.TotalJobs, "how many to submit in all, instead of a duration")
		flags.Var(flagtypes.Duration(&f.jobRetention), "retention", "for how long the cluster keeps an ended job (default: until it has been counted)")
		flags.BoolVar(&cfg.KeepJobs, "keep", false, "leave the jobs in the cluster, as they are")
	}
	if !idle && mode != bench.ModeProcess {
		f.warmup = c.Warmup
		flags.Var(flagtypes.Duration(&f.warmup), "warmup", "for how long there is load before the measurement")
		flags.Float64Var(&cfg.OpenLoopJobsPerSecond, "rate", 0, "how many jobs or calls per second are due, in an open loop (default: a closed loop)")
	}
	if mode != bench.ModeSubmit {
		flags.IntVar(&cfg.AgentCount, "agents", c.AgentCount, "how many agents connect")
		flags.IntVar(&cfg.SlotsPerAgent, "slots", c.SlotsPerAgent, "how many jobs an agent runs at once")
	}
	if mode == bench.ModeEndToEnd {
		flags.IntVar(&cfg.MaxJobsInFlight, "in-flight", c.MaxJobsInFlight, "most jobs between submission and result in a closed loop; -1 for no bound")
	}
	flags.StringVar(&f.cpuProfilePath, "cpuprofile", "", "write a profile of the bench itself to this `file`")
	_ = flags.MarkHidden("cpuprofile")
}

// runBench measures, and shows the report; also one that is wrong, or incomplete.
func (a *app) runBench(ctx context.Context, cfg bench.Config, profile string) error {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gctune.MaxGCPercent) // it may share the processors with the node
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
		Short: "Measure runs of workflows: how many per second, and how long one takes alone",
		Long: `Measure runs of a workflow whose steps are no-op jobs, one after the other. First one run
at a time, then as many as the cluster can do.`,
		Example: `  orrery bench workflows
  orrery bench workflows --steps 10 --runs 5000`,
		Args: noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			token, err := a.loadToken()
			if err != nil {
				return err
			}
			cfg.Client = client.Config{Addrs: a.nodeAddrs(), Token: token, CAFile: a.caFilePath(), Pins: a.keyPins(), Insecure: a.isInsecure(), UserAgent: "orrery-bench"}
			cfg.Agent = agent.Config{Addrs: a.nodeAddrs(), Token: token, CAFile: a.caFilePath(), Pins: a.keyPins(), Insecure: a.isInsecure()}
			rep, err := bench.MeasureWorkflows(cmd.Context(), cfg)
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSON(rep)
			}
			a.out.Printf("%s runs/s: %s runs of %s\n", output.FormatThousands(int64(rep.RunsPerSecond)), output.FormatThousands(int64(rep.TotalRuns)), textutil.Plural(int64(rep.StepsPerRun), "step"))
			a.out.Printf("one run alone takes %.3g ms (p50), %.3g ms (p99)\n", rep.SingleRunP50Millis, rep.SingleRunP99Millis)
			return a.out.Err()
		},
	}
	flags := cmd.Flags()
	flags.IntVar(&cfg.StepsPerRun, "steps", 3, "how many steps a run has")
	flags.IntVar(&cfg.TotalRuns, "runs", 20_000, "how many runs to begin in all")
	flags.IntVar(&cfg.RunsPerRequest, "batch", 100, "how many runs one request begins")
	flags.IntVar(&cfg.Connections, "connections", 16, "how many connections send requests at the same time")
	flags.IntVar(&cfg.MaxRunsInFlight, "in-flight", 2500, "most runs that have begun and not ended")
	flags.IntVar(&cfg.AgentCount, "agents", 2, "how many agents connect")
	flags.IntVar(&cfg.SlotsPerAgent, "slots", 500, "how many jobs an agent runs at once")
	return cmd
}
