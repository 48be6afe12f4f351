package cli

import (
	"cmp"
	"context"
	"math"
	"runtime/debug"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/bench"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/internal/overload/gctune"
	"github.com/orrery-io/orrery/internal/workload"
)

func newBenchCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{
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
compete for CPU.`,
		Example: `  orrery bench submit
  orrery bench submit --batch 500 --connections 4 --payload 1kB
  orrery bench e2e --rate 5000 --duration 1m
  orrery bench latency --addr 10.0.0.1:7700,10.0.0.2:7700,10.0.0.3:7700
  orrery bench idle-agents --agents 10000 --json`,
	}, a.benchCommand(bench.Config{Connections: 64, Batch: 1}, &cobra.Command{
		Use:   "submit",
		Short: "Measure submission throughput",
		Long: `Measure how many submitted jobs the cluster acknowledges per second. No jobs are executed
until the measurement is over.`,
		Example: `  orrery bench submit --rate 2000 --duration 30s
  orrery bench submit --jobs 1000000 --batch 1000 --connections 4 --keep`,
	}), a.benchCommand(bench.Config{Connections: 4, Batch: 500, InFlight: 20_000, Agents: 4, Slots: 64}, &cobra.Command{
		Use:   "e2e",
		Short: "Measure end-to-end throughput, from submission to result",
		Long: `Measure throughput while jobs are submitted and executed concurrently. A job is counted
when its result is recorded. In a closed loop, --in-flight limits the number of unfinished
jobs, so the reported rate is sustainable.`,
		Example: `  orrery bench e2e --realistic
  orrery bench e2e --rate 5000 --connections 16 --batch 1 --duration 1m`,
	}), a.benchCommand(bench.Config{Connections: 16, Batch: 1, InFlight: 1, Agents: 1, Slots: 4}, &cobra.Command{
		Use:   "latency",
		Short: "Measure job latency on an idle cluster",
		Long: `Measure job latency on an idle cluster. Each job is submitted after the result of the
previous job is recorded, or at a fixed rate if you set --rate. The start latency is the
time from submission until an agent calls the handler.`,
		Example: `  orrery bench latency --rate 50 --duration 1m`,
	}), a.benchCommand(bench.Config{Batch: 1, Agents: 1000, Slots: 1}, &cobra.Command{
		Use:   "idle-agents",
		Short: "Measure the resource cost of idle agents",
		Long: `Connect idle agents and report the resources that the nodes use.

Memory is measured as the growth in resident memory, so use a freshly started node. A node
that has been under load reuses memory that it already allocated.`,
		Example: `  orrery bench idle-agents --agents 10000 --duration 1m`,
	}))
}

// benchCommand makes cmd run a benchmark. cfg holds its defaults, which also determine its flags.
func (a *app) benchCommand(cfg bench.Config, cmd *cobra.Command) *cobra.Command {
	var realistic bool
	flags := cmd.Flags()
	// A benchmark has a count flag only if it has a default for that count.
	countFlag := func(value *int, name string, maximum int, usage string) {
		if *value > 0 {
			flags.IntVar(value, name, *value, usage)
			flagtypes.RestrictRange(cmd, name, value, 1, maximum, strconv.Itoa)
		}
	}

	cfg.Duration = 10 * time.Second
	cfg.PayloadBytes = workload.PayloadBytes
	flags.Var(flagtypes.Duration(&cfg.Duration), "duration", "length of the measurement")
	countFlag(&cfg.Agents, "agents", 1_000_000, "number of agents")
	countFlag(&cfg.Slots, "slots", 10_000, "number of concurrent jobs per agent")

	if submitsJobs := cfg.Connections > 0; submitsJobs {
		cfg.Warmup = time.Second
		countFlag(&cfg.Connections, "connections", 10_000, "number of connections that send requests concurrently")
		countFlag(&cfg.Batch, "batch", job.MaxBatchJobs, "number of jobs per request")
		countFlag(&cfg.InFlight, "in-flight", math.MaxInt32,
			"maximum number of unfinished jobs in a closed loop; at least one batch is always allowed")
		flags.Var(flagtypes.Duration(&cfg.Warmup), "warmup", "how long to apply load before the measurement starts")
		flags.Float64Var(&cfg.Rate, "rate", 0, "jobs to send per second, in an open loop (default: closed loop)")
		flags.Int64Var(&cfg.Jobs, "jobs", 0, "total number of jobs to submit, instead of running for a fixed duration")
		flags.BoolVar(&cfg.Keep, "keep", false, "leave the jobs in the cluster instead of cleaning up")
		flags.Var(flagtypes.ByteSize(&cfg.PayloadBytes, bench.MinPayloadBytes), "payload", "payload `size` of each job (default 200B)")
		flags.Var(flagtypes.ByteSize(&cfg.ResultBytes, 2), "result", "`size` of each job's random result (default: no result)")
		flags.BoolVar(&cfg.Keys, "keys", false, "give each job a random idempotency key")
		flags.IntVar(&cfg.LogLines, "log-lines", 0, "number of log lines, of about 80 bytes, that each job writes")
		flags.Var(flagtypes.Duration(&cfg.Work), "work", "how long each job's handler sleeps; also reports slot utilization")
		flags.BoolVar(&realistic, "realistic", false,
			"report progress once in each job, and default to --keys --log-lines 10 --result 1000B")
	}

	cmd.Args = noArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		// --realistic changes only the defaults, so the flags that the user has set keep their values.
		if realistic {
			cfg.Progress = true
			cfg.Keys = cfg.Keys || !flags.Changed("keys")
			cfg.ResultBytes = cmp.Or(cfg.ResultBytes, workload.ResultBytes)
			if !flags.Changed("log-lines") {
				cfg.LogLines = workload.LogLines
			}
		}

		// With large payloads, the default batch could exceed the size limit of a request. Reduce it to about
		// 8 MiB of payloads, but at least one job.
		if !flags.Changed("batch") {
			cfg.Batch = min(cfg.Batch, 1+int(8<<20/cfg.PayloadBytes))
		}
		return a.runBench(cmd.Context(), cfg)
	}
	return cmd
}

func (a *app) runBench(ctx context.Context, cfg bench.Config) error {
	if cfg.Rate < 0 || cfg.Jobs < 0 || cfg.PayloadBytes > job.MaxPayloadBytes {
		return exit.Usagef("--rate and --jobs cannot be negative, and --payload cannot exceed %d bytes", job.MaxPayloadBytes)
	}

	var err error
	cfg.Client, err = a.loadClientConfig()
	if err != nil {
		return err
	}
	cfg.Client = withoutUnusedTrust(cfg.Client)
	if !a.out.JSONMode {
		cfg.OnStatus = func(line string) { a.out.StderrPrintf("%s\n", line) }
	}
	if a.ownsProcess && a.getenv("GOGC") == "" {
		debug.SetGCPercent(gctune.MaxGCPercent) // collect less often, to leave CPU for a node on this machine
	}

	// An interrupted or failed benchmark can still have a report. Print it, and then return the error.
	report, err := bench.Run(ctx, cfg)
	switch {
	case report == nil:
		return err
	case a.out.JSONMode:
		return cmp.Or(err, a.out.PrintJSON(report))
	}
	return cmp.Or(err, report.Print(a.out))
}
