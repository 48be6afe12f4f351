// Peers measures Orrery beside other job systems: on one machine, with the same jobs,
// the same callers and the same number of slots, one system after the other.
//
//	scripts/bench.sh --peers [--runs 5] [--duration 5s] [--only orrery,river] [--out FILE]
//
// installs and builds what is needed and runs it. Each system is one file here and one
// line in systems; what it is asked to do is in queue. For every figure its servers
// start anew with an empty folder, below --dir and on loopback, and are ended by their
// process ids. Only Linux tells what they used of the processors.
//
// It is a module of its own, so that the other systems' clients are no dependencies of
// the product.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	// Servers are told to end when the thread that started them does, which is this one:
	// it lasts as long as the process.
	runtime.LockOSThread()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	context.AfterFunc(ctx, stop) // the second Ctrl-C doesn't wait
	err := run(ctx, os.Args[1:])
	switch {
	case errors.Is(err, flag.ErrHelp):
	case ctx.Err() != nil:
		fmt.Fprintln(os.Stderr, "peers: interrupted; the servers were ended, and nothing was written")
		os.Exit(130)
	case err != nil:
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("peers", flag.ContinueOnError)
	runs := flags.Int("runs", 5, "how often each system has its turn; the medians are told")
	duration := flags.Duration("duration", 5*time.Second, "how long each figure is measured, after a fifth of that to warm up")
	only := flags.String("only", "", "the systems to measure, separated by commas: "+strings.Join(systemNames(systems()), ", "))
	part := flags.String("loads", "", "what to measure, separated by commas: "+strings.Join(workloadNames(), ", ")+"; empty is all of it")
	out := flags.String("out", "", "a document whose section bench:peers becomes the table, which is printed in any case")
	dir := flags.String("dir", "/var/tmp", "a folder for data, on a real disk")
	bin := flags.String("programs", "", "a folder that is searched for the servers before all others")
	list := flags.Bool("packages", false, "only print the packages that are missing for these systems")
	revision := flags.String("revision", "", "what to call this version of Orrery; empty asks the program")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("unknown argument %s; --help says what there is", flags.Arg(0))
	}
	if *runs < 1 || *duration <= 0 {
		return errors.New("--runs and --duration must be more than zero")
	}
	chosen, err := selectSystems(systems(), *only)
	if err != nil {
		return err
	}
	b := &bench{duration: *duration, runs: *runs, dir: *dir, programs: programFinder{preferredDir: *bin}, revision: *revision, results: make(results)}
	if b.workloads, err = selectWorkloads(*part); err != nil {
		return err
	}
	if *list {
		for _, p := range b.missingPackages(ctx, chosen) {
			fmt.Println(p)
		}
		return nil
	}
	// What would go wrong at the end is found before half an hour is spent.
	if *out != "" {
		if err := checkSection(*out); err != nil {
			return err
		}
	}
	if err := errors.Join(rejectRAMDisk(*dir), raiseOpenFileLimit()); err != nil {
		return err
	}
	facts := readMachineInfo()
	if err := b.run(ctx, chosen); err != nil {
		return err
	}
	text := facts.summary(*runs, *duration) + "\n" + b.results.table(chosen)
	fmt.Print(text)
	if *out == "" {
		return nil
	}
	return writeSection(*out, text)
}

func workloadNames() []string {
	var out []string
	for _, l := range workloads {
		out = append(out, l.name)
	}
	return out
}

// selectWorkloads returns the loads that a list names; all for an empty one.
func selectWorkloads(list string) ([]workload, error) {
	if list == "" {
		return workloads, nil
	}
	wanted := strings.Split(list, ",")
	for _, name := range wanted {
		if !slices.Contains(workloadNames(), name) {
			return nil, fmt.Errorf("--loads: there is no %q; there are %s", name, strings.Join(workloadNames(), ", "))
		}
	}
	return slices.DeleteFunc(slices.Clone(workloads), func(l workload) bool { return !slices.Contains(wanted, l.name) }), nil
}

func systemNames(all []system) []string {
	var out []string
	for _, s := range all {
		out = append(out, s.name)
	}
	return out
}

// selectSystems returns the systems that a list names, in their own order; all for an empty one.
func selectSystems(all []system, list string) ([]system, error) {
	if list == "" {
		return all, nil
	}
	wanted := strings.Split(list, ",")
	for _, name := range wanted {
		if !slices.Contains(systemNames(all), name) {
			return nil, fmt.Errorf("--only: there is no system %q; there are %s", name, strings.Join(systemNames(all), ", "))
		}
	}
	return slices.DeleteFunc(all, func(s system) bool { return !slices.Contains(wanted, s.name) }), nil
}
