package server

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/orrery-io/orrery/scheduler/leader"
)

func TestFailedLeaderServiceDoesNotStopNode(t *testing.T) {
	t.Parallel()
	s := newNode(t, Config{})
	var failures atomic.Int32
	again := make(chan struct{})
	s.leaderServiceList = append(s.leaderServiceList, leader.Service{Name: "bad", Lead: func(ctx context.Context, _ uint64) error {
		if failures.Add(1) == 1 {
			return errors.New("the disk is on fire")
		}
		close(again)
		<-ctx.Done()
		return nil
	}})
	runNode(t, s)
	<-again
}
