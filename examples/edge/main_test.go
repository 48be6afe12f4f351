package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/server/simtest"
)

// fakeSensor returns the values that the test sends to it. A read blocks until a value is
// available.
type fakeSensor chan float64

func (s fakeSensor) read(ctx context.Context) (float64, error) {
	select {
	case v := <-s:
		return v, nil
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// TestOffline disconnects a device during a job. The device must keep measuring. After it
// reconnects, it must deliver the samples as the result of the job's first attempt.
func TestOffline(t *testing.T) {
	simtest.Run(t, func(t *testing.T, c *simtest.Cluster) {
		node := c.StartStandalone()
		offline := make(chan struct{}, 100)
		cfg := deviceConfig("buoy")
		cfg.Hooks.Disconnected = func(string, error) { offline <- struct{}{} }
		s := make(fakeSensor)
		buoy := c.StartAgent(cfg, device{readSensor: s.read, checkpointTimeout: time.Millisecond}.registerHandlers)

		j, err := submitMeasurement(t.Context(), node.Client, "buoy", MeasureArgs{Samples: 3})
		if err != nil {
			t.Fatal(err)
		}
		s <- 1
		c.Net.Isolate(buoy.IP())
		<-offline
		s <- 2
		s <- 3
		c.Net.Heal()
		got, err := j.Result(t.Context())
		if err != nil || !slices.Equal(got, []float64{1, 2, 3}) {
			t.Errorf("got %v, %v; want [1 2 3]", got, err)
		}
		if j, err := node.Client.Jobs.Get(t.Context(), j.ID); err != nil || j.LatestAttemptNumber() != 1 {
			t.Errorf("got %d attempts, %v; want 1", j.LatestAttemptNumber(), err)
		}
	})
}

// TestScheduleWaitsForDevice checks that the ticks of an outage leave one job, not a backlog.
func TestScheduleWaitsForDevice(t *testing.T) {
	simtest.Run(t, func(t *testing.T, c *simtest.Cluster) {
		node := c.StartStandalone()
		if err := scheduleMeasurement(t.Context(), node.Client, "buoy", "@every 1m", MeasureArgs{Samples: 1}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5*time.Minute + time.Second)

		s := make(fakeSensor, 2)
		s <- 1
		s <- 2
		c.StartAgent(deviceConfig("buoy"), device{readSensor: s.read, checkpointTimeout: time.Second}.registerHandlers)
		time.Sleep(10 * time.Second)
		if unread := len(s); unread != 1 {
			t.Errorf("the device took %d measurements, want 1", 2-unread)
		}
	})
}

// TestResumesFromCheckpoint stops a device during a job. The next attempt must resume from the
// checkpoint.
func TestResumesFromCheckpoint(t *testing.T) {
	simtest.Run(t, func(t *testing.T, c *simtest.Cluster) {
		node := c.StartStandalone()
		s := make(fakeSensor)
		first := c.StartAgent(deviceConfig("buoy"), device{readSensor: s.read, checkpointTimeout: time.Minute}.registerHandlers)
		j, err := submitMeasurement(t.Context(), node.Client, "buoy", MeasureArgs{Samples: 4})
		if err != nil {
			t.Fatal(err)
		}
		s <- 1
		s <- 2 // the handler reads this second sample only after it has checkpointed the first
		first.Crash()

		file := filepath.Join(t.TempDir(), "sensor")
		if err := os.WriteFile(file, []byte("21.5 degrees\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		c.StartAgent(deviceConfig("buoy"), device{readSensor: fileSensor(file), checkpointTimeout: time.Minute}.registerHandlers)
		got, err := j.Result(t.Context())
		if err != nil || len(got) != 4 || got[0] != 1 || got[3] != 21.5 {
			t.Errorf("got %v, %v; want 4 samples from 1 to 21.5", got, err)
		}
	})
}
