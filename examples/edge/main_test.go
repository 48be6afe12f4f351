package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/servertest"
)

// sensor gives what the test says, when it says it.
type sensor chan float64

func (s sensor) read(ctx context.Context) (float64, error) {
	select {
	case v := <-s:
		return v, nil
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// TestOffline cuts the network while a device measures. It goes on, and what it has measured comes when
// the network is back, as the result of the first attempt.
func TestOffline(t *testing.T) {
	node := servertest.Start(t)
	cable := newCable(t, node.URL)
	offline := make(chan struct{}, 10)
	cfg := deviceConfig("buoy", cable.url())
	cfg.Hooks.Disconnected = func(string, error) { offline <- struct{}{} }
	s := make(sensor)
	node.AgentWith(cfg, device{read: s.read, patience: time.Millisecond}.handle)

	j, err := submit(t.Context(), node.Client, "buoy", Measure{Samples: 3})
	if err != nil {
		t.Fatal(err)
	}
	s <- 1
	cable.cut()
	<-offline
	s <- 2
	s <- 3
	cable.mend()
	got, err := client.Wait[[]float64](t.Context(), node.Client, j.ID)
	if err != nil || !slices.Equal(got, []float64{1, 2, 3}) {
		t.Errorf("got %v, %v", got, err)
	}
	if j, err = node.Get(t.Context(), j.ID); err != nil || j.Attempt() != 1 {
		t.Errorf("it took %d attempts, %v", j.Attempt(), err)
	}
}

// TestSwitchedOff ends a device while it measures. It goes on with what it had stored.
func TestSwitchedOff(t *testing.T) {
	node := servertest.Start(t)
	s := make(sensor)
	first := node.AgentWith(deviceConfig("buoy", node.URL), device{read: s.read, patience: time.Minute}.handle)
	j, err := submit(t.Context(), node.Client, "buoy", Measure{Samples: 4})
	if err != nil {
		t.Fatal(err)
	}
	s <- 1
	s <- 2 // it asks for the second when the first is stored
	_ = first.Close()

	file := filepath.Join(t.TempDir(), "sensor")
	if err := os.WriteFile(file, []byte("21.5 degrees\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	node.AgentWith(deviceConfig("buoy", node.URL), device{read: fileSensor(file), patience: time.Minute}.handle)
	got, err := client.Wait[[]float64](t.Context(), node.Client, j.ID)
	if err != nil || len(got) != 4 || got[0] != 1 || got[3] != 21.5 {
		t.Errorf("got %v, %v", got, err)
	}
}
