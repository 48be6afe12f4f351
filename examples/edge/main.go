// Edge is an agent for a device with an unreliable network. It takes measurements on a schedule or
// on request, and finishes a measurement even if it goes offline.
//
//	edge device --id buoy-7 --folder /var/lib/edge --sensor /sys/class/thermal/thermal_zone0/temp
//	edge measure --id buoy-7 --samples 60 --every 1s
//	edge measure --id buoy-7 --samples 5 --schedule '*/10 * * * *'
//
// It relies on three features of Orrery:
//
//   - A job has a one-hour lease, so the device keeps the job while it is offline for up
//     to an hour. With the default lease, the cluster would retry the job after 15 seconds.
//   - A result stays in the agent's outbox until a node has recorded it.
//   - The samples are saved as a checkpoint whenever the device is connected, so a job resumes from
//     there after the device restarts.
//
// Set ORRERY_ADDR to the addresses of the nodes.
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
		sensor := flags.String("sensor", "", "`file` that starts with the sensor's value")
		dir := flags.String("folder", "edge-data", "`directory` for undelivered results")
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
		flags.IntVar(&m.Samples, "samples", 10, "`number` of samples to take")
		flags.DurationVar(&m.Every, "every", time.Second, "`interval` between samples")
		cronExpr := flags.String("schedule", "", "cron `expression` on which to measure, instead of measuring now")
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
		samples, err := j.Result(ctx)
		if err != nil {
			return err
		}
		fmt.Println(samples)
		return nil
	}
	return errors.New("usage: edge device --id NAME --sensor FILE | edge measure --id NAME")
}
