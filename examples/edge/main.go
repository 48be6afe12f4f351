// Edge is a device at the end of a network that is often gone: it measures by a schedule or when a
// job says so, and goes on while nobody can reach it.
//
//	edge device --id buoy-7 --folder /var/lib/edge --sensor /sys/class/thermal/thermal_zone0/temp
//	edge measure --id buoy-7 --samples 60 --every 1s
//	edge measure --id buoy-7 --samples 5 --schedule '*/10 * * * *'
//
// Four things make that work, and the device's own code has none of them:
//
//   - The schedule is local: the device keeps it in its folder, executes it also when it is
//     switched on without a network, and reports the jobs when it has one again.
//   - A single job has a lease of an hour, so it stays the device's for as long without a
//     connection. Without it the cluster would give it to another after 15 s.
//   - The result waits in the agent's outbox until a node has recorded it.
//   - What was measured is stored as a checkpoint whenever there is a connection. A device that
//     was switched off goes on from there.
//
// Nodes are those of ORRERY_ADDR.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "edge:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	addrs := strings.Split(cmp.Or(os.Getenv("ORRERY_ADDR"), client.DefaultAddr), ",")
	flags := flag.NewFlagSet("edge", flag.ExitOnError)
	id := flags.String("id", "", "the device's `name`")
	switch {
	case len(args) > 0 && args[0] == "device":
		sensor := flags.String("sensor", "", "`file` that begins with a number")
		dir := flags.String("folder", "edge-data", "`folder` for schedules and results")
		_ = flags.Parse(args[1:])
		cfg := deviceConfig(*id, addrs...)
		cfg.Outbox = *dir
		a, err := agent.New(cfg)
		if err != nil {
			return err
		}
		device{readSensor: fileSensor(*sensor), checkpointTimeout: time.Second}.registerHandlers(a)
		return a.Run(ctx)
	case len(args) > 0 && args[0] == "measure":
		var m MeasureArgs
		flags.IntVar(&m.Samples, "samples", 10, "`how many` to take")
		flags.DurationVar(&m.Every, "every", time.Second, "`time` between two")
		cronExpr := flags.String("schedule", "", "measure at these `times`, instead of now")
		_ = flags.Parse(args[1:])
		c, err := client.New(client.Config{Addrs: addrs})
		if err != nil {
			return err
		}
		if *cronExpr != "" {
			return scheduleMeasurement(ctx, c, *id, *cronExpr, m)
		}
		j, err := submitMeasurement(ctx, c, *id, m)
		if err != nil {
			return err
		}
		samples, err := client.Wait[[]float64](ctx, c, j.ID)
		if err != nil {
			return err
		}
		fmt.Println(samples)
		return nil
	}
	return errors.New("usage: edge device --id NAME --sensor FILE | edge measure --id NAME")
}
