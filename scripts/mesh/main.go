//go:build ignore

// Mesh measures what agents promise besides their jobs; scripts/mesh.sh says how.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

// patience bounds each part.
const patience = 3 * time.Minute

// settings are what the command line says.
type settings struct {
	programs, dir string
	agents        int
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "mesh:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	var s settings
	flag.StringVar(&s.programs, "programs", "", "folder with orrery, peers and nats-server")
	flag.StringVar(&s.dir, "dir", "/var/tmp", "folder for data")
	flag.IntVar(&s.agents, "agents", 10_000, "how many agents the fleet has")
	only := flag.String("only", "", "some of calls, idle, fleet, stream, listeners, twins, bad, peers, divided by commas")
	misbehaving := flag.String("misbehave", "", "be the bad agents of the node at this address, until SIGTERM")
	flag.Parse()
	if *misbehaving != "" {
		return misbehave(ctx, *misbehaving)
	}
	parts := []struct {
		name  string
		nodes int
		run   func(context.Context, *cluster) error
	}{
		{"calls", 1, calls},
		{"idle", 3, idle},
		{"fleet", 3, fleet},
		{"stream", 3, stream},
		{"listeners", 3, listeners},
		{"twins", 3, twins},
		{"bad", 1, bad},
		{"peers", 0, peers},
	}
	chosen := strings.Split(*only, ",")
	fmt.Printf("%-76s %12s %12s\n", "", "measured", "bound")
	for _, p := range parts {
		if *only != "" && !slices.Contains(chosen, p.name) {
			continue
		}
		if err := with(ctx, s, p.nodes, p.run); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	if missed > 0 {
		return fmt.Errorf("%d bounds are missed", missed)
	}
	return nil
}

var missed int

// most prints a figure that may be at most bound, least one that must be at least that.
func most(what string, value, bound float64, unit string) {
	say(what, value, "≤", bound, unit, value > bound)
}

func least(what string, value, bound float64, unit string) {
	say(what, value, "≥", bound, unit, value < bound)
}

func say(what string, value float64, is string, bound float64, unit string, miss bool) {
	verdict := ""
	if miss {
		verdict = "  MISSED"
		missed++
	}
	fmt.Printf("%-76s %9.5g %-4s %s %.5g %s%s\n", what, value, unit, is, bound, unit, verdict)
}

// tell prints a figure without a bound.
func tell(what string, value float64, unit string) { fmt.Printf("%-76s %9.5g %s\n", what, value, unit) }

// percentile returns the one of so many percent, of times in milliseconds.
func percentile(times []time.Duration, p float64) float64 {
	if len(times) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(times))
	return sorted[min(len(sorted)-1, int(float64(len(sorted))*p/100))].Seconds() * 1000
}
