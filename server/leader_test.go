package server

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/orrery-io/orrery/scheduler/leader"
)

func TestFailedLeaderServiceDoesNotStopNode(t *testing.T) {
	t.Parallel()
	s, err := New(Config{Data: t.TempDir(), HTTP: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	var failures atomic.Int32
	again := make(chan struct{})
	s.services = append(s.services, leader.Service{Name: "bad", Lead: func(ctx context.Context, _ uint64) error {
		if failures.Add(1) == 1 {
			return errors.New("the disk is on fire")
		}
		close(again)
		<-ctx.Done()
		return nil
	}})
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := s.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	<-again
	stop()
	wg.Wait()
}
