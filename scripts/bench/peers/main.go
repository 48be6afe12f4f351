// Peers compares Orrery with other job systems on one Linux machine. Start it with
// scripts/bench/peers/peers.sh, which installs the other systems. docs/internals/comparison.md explains the
// method.
//
//   - plan.go: the shapes, the systems and the tables that combine them
//   - trial.go: measuring and verifying one system once
//   - load.go: connecting systems with a Go client to the driver in internal/workload
//   - script.go and apps/: the same for Node.js and Python
//   - results.go, table.go and chart.go: the results file, the document, its chart and the performance page
//
// This is a separate module, so that the other systems' clients are not dependencies of Orrery.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"syscall"
	"time"
)

func main() {
	// Because of Pdeathsig, Linux kills a server when the thread that started it exits. Only the
	// main thread is certain to live as long as the process.
	runtime.LockOSThread()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 2 && args[0] == "trial" {
		return trialMain(ctx, args[1])
	}

	var selected selection
	var cfg trialConfig
	flags := flag.NewFlagSet("peers.sh", flag.ContinueOnError)
	selected.addFlags(flags)
	flags.DurationVar(&cfg.Duration, "duration", 2*time.Second, "measured time of each trial, after the warm-up")
	flags.IntVar(&cfg.Backlog, "backlog", 100_000, "number of jobs for the backlog shape")
	flags.StringVar(&cfg.Dir, "dir", "/var/tmp", "data directory, which must be on a real disk")
	rounds := flags.Int("rounds", 3, "trials of each row; 0 only renders the saved results")
	document := flags.String("out", publishedDocument, "document to update or create; Orrery's own tables and the JSON results are saved next to it")
	appends := flags.Bool("append", false, "add to the saved results instead of replacing them")

	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("unknown argument %s; see --help", flags.Arg(0))
	}
	wholeBatches := cfg.Backlog > 0 && cfg.Backlog%batchSize == 0
	if *rounds < 0 || cfg.Duration <= 0 || !wholeBatches {
		return fmt.Errorf("--rounds must not be negative, --duration must be positive, and --backlog must be a positive multiple of %d",
			batchSize)
	}

	saved := &results{}
	if *appends || *rounds == 0 {
		if err := saved.load(*document); err != nil {
			return err
		}
	}
	if *rounds == 0 {
		return saved.save(*document)
	}

	plan := selected.plan()
	if len(plan) == 0 {
		return errors.New("the selected systems run none of the selected shapes; see --help")
	}
	setup, err := describeSetup(ctx, cfg.Duration)
	if err != nil {
		return err
	}
	if err := errors.Join(rejectRAMDisk(cfg.Dir), checkCloudProfile(ctx, plan)); err != nil {
		return err
	}

	if *appends && saved.Setup != setup {
		return fmt.Errorf("cannot append to results from a different setup:\n%s\nThe current setup is:\n%s", saved.Setup, setup)
	}
	saved.Setup = setup
	return runPlan(ctx, slices.Repeat(plan, *rounds), cfg, saved, *document)
}

// checkCloudProfile returns an error if the plan needs the cloud profile and this machine cannot run it.
func checkCloudProfile(ctx context.Context, plan [][]row) error {
	usesCloud := slices.ContainsFunc(slices.Concat(plan...), func(r row) bool { return r.Profile == cloudProfile })
	if !usesCloud {
		return nil
	}
	output, err := exec.CommandContext(ctx, "scripts/bench/cloud/cloud.sh", "true").CombinedOutput()
	if err != nil {
		return fmt.Errorf("%scannot run the cloud profile: %w; to skip it, pass --profiles local", output, err)
	}
	return nil
}

// runPlan measures the tables in order. A failed trial is recorded, and does not stop the others.
func runPlan(ctx context.Context, plan [][]row, cfg trialConfig, saved *results, document string) error {
	start := time.Now()
	var failures error
	for i, rows := range plan {
		for _, row := range saved.nextOrder(rows) {
			cfg.Row = row
			began := time.Now()
			result, err := spawnTrial(ctx, cfg)
			if ctx.Err() != nil {
				return errors.New("interrupted; the finished trials are saved")
			}

			result.row = cfg.Row
			result.Time = began.UTC().Truncate(time.Second)
			result.Failed = err != nil
			if err != nil {
				failures = errors.Join(failures, fmt.Errorf("%v failed: %w", cfg.Row, err))
			}
			fmt.Printf("%d/%d  %-5s %-10s %-13s %s  (%.1fs)\n",
				i+1, len(plan), result.Profile, result.Shape, result.System, result.headline(), time.Since(began).Seconds())

			saved.Trials = append(saved.Trials, result)
			if err := saved.save(document); err != nil {
				return err
			}
		}
	}

	fmt.Printf("wrote %s after %s\n", document, time.Since(start).Round(time.Second))
	return failures
}

// spawnTrial runs a trial in a new process, so that the profile also applies to the clients and
// no goroutines or garbage remain from earlier trials.
func spawnTrial(ctx context.Context, cfg trialConfig) (result trial, err error) {
	self, err := os.Executable()
	if err != nil {
		return result, err
	}
	config, err := json.Marshal(cfg)
	if err != nil {
		return result, err
	}

	args := []string{self, "trial", string(config)}
	if cfg.Row.Profile == cloudProfile {
		args = slices.Insert(args, 0, "scripts/bench/cloud/cloud.sh")
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = stallTimeout // an orphaned process may keep standard error open

	output, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		fmt.Fprintf(os.Stderr, "%s", exit.Stderr)
	}
	if err != nil {
		return result, err
	}
	err = json.Unmarshal(output, &result)
	return result, err
}
