// Peers benchmarks Orrery and other job systems on one machine. It runs one system at a time, with
// the same jobs, callers and number of slots.
//
//	scripts/bench.sh --peers [--runs 5] [--duration 5s] [--only orrery,river] [--out FILE]
//
// That command installs and builds the dependencies and runs this program. Each system has its own
// file, which implements the queue interface, and an entry in the systems function. For each
// measurement, the system's servers start on loopback with an empty directory under --dir, and are
// stopped by PID afterward. Measuring CPU time requires Linux.
//
// This is a separate module, so that the other systems' clients are not dependencies of Orrery.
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
	// Lock this goroutine to the main thread, so that all servers are started from that thread.
	// Because of Pdeathsig, Linux kills a server when the thread that started it exits. The main
	// thread lives as long as the process, but any other thread could exit in the middle of a
	// benchmark.
	runtime.LockOSThread()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	context.AfterFunc(ctx, stop) // a second Ctrl-C exits immediately
	err := run(ctx, os.Args[1:])
	switch {
	case errors.Is(err, flag.ErrHelp):
	case ctx.Err() != nil:
		fmt.Fprintln(os.Stderr, "peers: interrupted; stopped the servers and wrote no results")
		os.Exit(130)
	case err != nil:
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("peers", flag.ContinueOnError)
	runs := flags.Int("runs", 5, "number of runs per system; the table shows the medians")
	duration := flags.Duration("duration", 5*time.Second, "duration of each measurement, after a warmup of a fifth of that time")
	only := flags.String("only", "", "comma-separated list of systems to measure: "+strings.Join(systemNames(systems()), ", "))
	part := flags.String("loads", "", "comma-separated list of workloads to run: "+strings.Join(workloadNames(), ", ")+"; empty selects all")
	out := flags.String("out", "", "also write the table to the bench:peers section of this document")
	dir := flags.String("dir", "/var/tmp", "data directory, which must be on a real disk")
	bin := flags.String("programs", "", "directory to search first for the server binaries")
	list := flags.Bool("packages", false, "print the missing Debian packages for the selected systems and exit")
	revision := flags.String("revision", "", "version to report for Orrery; empty uses the binary's version")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("unknown argument %s; see --help", flags.Arg(0))
	}
	if *runs < 1 || *duration <= 0 {
		return errors.New("--runs and --duration must be greater than zero")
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
	// Check the output document first. The benchmarks take half an hour, and that time would be
	// wasted if the document could not be updated.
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

// selectWorkloads returns the workloads in a comma-separated list, or all of them if list is empty.
func selectWorkloads(list string) ([]workload, error) {
	if list == "" {
		return workloads, nil
	}
	wanted := strings.Split(list, ",")
	for _, name := range wanted {
		if !slices.Contains(workloadNames(), name) {
			return nil, fmt.Errorf("--loads: unknown workload %q; the workloads are %s", name, strings.Join(workloadNames(), ", "))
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

// selectSystems returns the systems that are named in a comma-separated list. If the list is empty,
// it returns all systems. The result is in table order.
func selectSystems(all []system, list string) ([]system, error) {
	if list == "" {
		return all, nil
	}
	wanted := strings.Split(list, ",")
	for _, name := range wanted {
		if !slices.Contains(systemNames(all), name) {
			return nil, fmt.Errorf("--only: unknown system %q; the systems are %s", name, strings.Join(systemNames(all), ", "))
		}
	}
	return slices.DeleteFunc(all, func(s system) bool { return !slices.Contains(wanted, s.name) }), nil
}
