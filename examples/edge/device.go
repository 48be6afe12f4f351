package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// MeasureArgs is the payload of a measure job. The job's result is the list of samples.
type MeasureArgs struct {
	Samples int
	Every   time.Duration
}

var measurement = task.Definition[MeasureArgs, []float64]{Type: "measure"}

// device is a machine with one sensor.
type device struct {
	readSensor func(ctx context.Context) (float64, error)
	// checkpointTimeout is how long to wait for a checkpoint before continuing without it.
	checkpointTimeout time.Duration
}

// deviceConfig returns the configuration of a device's agent. The agent has its own queue, so that
// no other agent gets the device's jobs.
func deviceConfig(id string, addrs ...string) agent.Config {
	return agent.Config{ID: id, Addrs: addrs, Queues: []string{"device/" + id}, Slots: 1}
}

// submitMeasurement submits a job for the device. If the device is offline, the job waits for it.
func submitMeasurement(ctx context.Context, c *client.Client, id string, m MeasureArgs) (task.Handle[[]float64], error) {
	return measurement.Enqueue(ctx, c, m, func(s *api.Submission) {
		s.Queue = "device/" + id
		s.Lease = time.Hour
	})
}

// scheduleMeasurement creates a schedule for the device. While the device is offline, one job waits
// for it, and the schedule skips further ticks.
func scheduleMeasurement(ctx context.Context, c *client.Client, id, cronExpr string, m MeasureArgs) error {
	return measurement.Schedule(ctx, c, "measure-"+id, cronExpr, m, func(s *api.ScheduleDefinition) {
		s.Overlap = job.OverlapSkip
		s.Template.Queue = "device/" + id
		s.Template.Lease = time.Hour
	})
}

func (d device) registerHandlers(a *agent.Agent) { agent.Handle(a, measurement, d.measure) }

func (d device) measure(ctx context.Context, j *agent.Job[MeasureArgs]) ([]float64, error) {
	var samples []float64
	if len(j.LastCheckpoint) > 0 { // resume after an interrupted attempt
		if err := json.Unmarshal(j.LastCheckpoint, &samples); err != nil {
			return nil, err
		}
		j.Logf("resuming after %d samples", len(samples))
	}

	ticker := time.NewTicker(max(j.Args.Every, time.Millisecond))
	defer ticker.Stop()
	for len(samples) < j.Args.Samples {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}

		sample, err := d.readSensor(ctx)
		if err != nil {
			return nil, err
		}
		samples = append(samples, sample)
		d.saveCheckpoint(ctx, j, samples)
		j.ProgressStep(len(samples), j.Args.Samples, "")
	}
	return samples, nil
}

// saveCheckpoint stores the samples if a node responds within checkpointTimeout. Errors are
// ignored, because the next checkpoint includes these samples too.
func (d device) saveCheckpoint(ctx context.Context, j *agent.Job[MeasureArgs], samples []float64) {
	data, err := json.Marshal(samples)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, d.checkpointTimeout)
	defer cancel()
	_ = j.Checkpoint(ctx, data)
}

// fileSensor returns a sensor that reads the number at the start of a file, such as one in /sys.
func fileSensor(name string) func(context.Context) (float64, error) {
	return func(context.Context) (value float64, err error) {
		content, err := os.ReadFile(name)
		if err != nil {
			return 0, err
		}
		_, err = fmt.Fscan(strings.NewReader(string(content)), &value)
		return value, err
	}
}
