package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// gaugeFleet is a set of agents that report the gauge "gpu".
type gaugeFleet struct {
	h            *harness
	agents       []*fakeAgent
	heartbeatSeq uint64
}

func newGaugeFleet(h *harness, readings ...float64) *gaugeFleet {
	f := &gaugeFleet{h: h, heartbeatSeq: 100}
	for i := range readings {
		f.agents = append(f.agents, h.connectAgent(fmt.Sprint("a", i), 32))
	}
	f.report(readings...)
	return f
}

func (f *gaugeFleet) report(readings ...float64) {
	f.heartbeatSeq++
	for i, a := range f.agents {
		a.sendMessages(wire.Message{Heartbeat: &wire.Heartbeat{
			Seq:                f.heartbeatSeq,
			AssignedAttempts:   a.assignedList,
			HighestDispatchSeq: a.seenSeq,
			Gauges:             map[string]float64{"gpu": readings[i]},
		}})
	}
}

// wantSplit submits overlapping jobs, checks how many each agent receives, and leaves them running.
func (f *gaugeFleet) wantSplit(placement string, want ...int) {
	f.h.t.Helper()
	got := make([]int, len(want))
	for _, n := range want {
		for range n {
			f.h.submitJob(model.Spec{Placement: placement})
			for i, a := range f.agents {
				before := len(a.assignedList)
				a.acceptAllDispatches()
				got[i] += len(a.assignedList) - before
			}
		}
	}
	if !slices.Equal(got, want) {
		f.h.t.Errorf("%s: the agents received %v jobs, want %v", placement, got, want)
	}
}

func TestGaugePlacementCountsUnreportedJobs(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(h *harness){
		"similar agents share a burst": func(h *harness) {
			newGaugeFleet(h, 1, 2, 3).wantSplit("lowest gpu", 5, 4, 3)
		},
		"highest mirrors lowest": func(h *harness) {
			newGaugeFleet(h, 1, 2, 3).wantSplit("highest gpu", 3, 4, 5)
		},
		"a much better agent gets more": func(h *harness) {
			newGaugeFleet(h, 1, 95).wantSplit("lowest gpu", 8, 4)
		},
		"idle agents share a burst": func(h *harness) {
			newGaugeFleet(h, 0, 0).wantSplit("lowest gpu", 3, 3)
		},
		"a job counts for two heartbeats": func(h *harness) {
			f := newGaugeFleet(h, 90, 100)
			f.wantSplit("lowest gpu", 1, 0)
			f.report(90, 100)
			f.wantSplit("lowest gpu", 0, 1)
			f.report(100, 90)
			f.wantSplit("lowest gpu", 1, 0)
		},
		"finished jobs do not count": func(h *harness) {
			f := newGaugeFleet(h, 90, 100)
			f.wantSplit("lowest gpu", 1, 0) // a long job, which the gauge then shows
			f.report(90, 100)
			f.report(90, 100)
			for range 5 {
				h.submitJob(model.Spec{Placement: "lowest gpu"})
				f.agents[0].completeAttempt(f.agents[0].acceptOnlyDispatch())
			}
		},
		"the scale falls after a spike": func(h *harness) {
			f := newGaugeFleet(h, 1, 1e6)
			h.submitJob(model.Spec{Placement: "lowest gpu"})
			f.agents[0].completeAttempt(f.agents[0].acceptOnlyDispatch())
			f.report(1, 95)
			f.wantSplit("lowest gpu", 8, 4)
		},
		"the scale falls when an agent leaves": func(h *harness) {
			f := newGaugeFleet(h, 1, 95, 1e6)
			h.submitJob(model.Spec{Placement: "lowest gpu"})
			f.agents[0].completeAttempt(f.agents[0].acceptOnlyDispatch())
			f.agents[2].disconnect()
			f.agents = f.agents[:2]
			f.wantSplit("lowest gpu", 8, 4)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runWithHarness(t, Config{}, test)
		})
	}
}
