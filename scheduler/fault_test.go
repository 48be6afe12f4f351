package scheduler

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/prometheus/client_golang/prometheus"
)

// faultyMachine is a state machine whose reads can be made to fail.
type faultyMachine struct {
	stateMachine
	unreadableJobType string // listing jobs of this type fails
	failScans         atomic.Bool
	failJobReads      atomic.Bool // reading a job by ID fails
	feedTrimmedCh     chan struct{}
}

var errInjectedDiskFault = errors.New("injected disk fault")

func (m *faultyMachine) ReadyJobs(ctx context.Context, group query.ReadyGroup, after query.ReadyCursor, limit int) ([]query.ReadyJob, error) {
	if group.Type == m.unreadableJobType {
		return nil, errInjectedDiskFault
	}
	return m.stateMachine.ReadyJobs(ctx, group, after, limit)
}

func (m *faultyMachine) Job(ctx context.Context, id job.ID) (*model.Job, error) {
	if m.failJobReads.Load() {
		return nil, errInjectedDiskFault
	}
	return m.stateMachine.Job(ctx, id)
}

func (m *faultyMachine) DueJobIDs(ctx context.Context, until job.Time, limit int) ([]job.ID, job.Time, error) {
	if m.failScans.Load() {
		return nil, 0, errInjectedDiskFault
	}
	return m.stateMachine.DueJobIDs(ctx, until, limit)
}

func (m *faultyMachine) NextReadyGroup(ctx context.Context, g *query.ReadyGroup) (bool, error) {
	if m.failScans.Load() {
		return false, errInjectedDiskFault
	}
	return m.stateMachine.NextReadyGroup(ctx, g)
}

func (m *faultyMachine) Subscribe(after job.EventID) feedSubscription {
	return &faultySubscription{m.stateMachine.Subscribe(after), m.feedTrimmedCh}
}

type faultySubscription struct {
	feedSubscription
	feedTrimmedCh chan struct{}
}

func (s *faultySubscription) Next(ctx context.Context) ([]model.Event, error) {
	select {
	case <-s.feedTrimmedCh:
		return nil, job.Errorf(job.NotFound, "events_trimmed", "gone")
	default:
	}
	events, err := s.feedSubscription.Next(ctx)
	for i := range events {
		events[i].Row = nil // drop the row, as in an event read from the store
	}
	return events, err
}

func TestStateMachineReadFaults(t *testing.T) {
	t.Parallel()
	on := func(t *testing.T, f func(h *harness, m *faultyMachine)) {
		t.Helper()
		m := &faultyMachine{feedTrimmedCh: make(chan struct{})}
		runWithWrappedMachine(t, Config{}, func(real stateMachine) stateMachine {
			m.stateMachine = real
			return m
		}, func(h *harness) { f(h, m) })
	}

	t.Run("an unreadable group does not block other groups or end the term", func(t *testing.T) {
		on(t, func(h *harness, m *faultyMachine) {
			h.submitJob(model.Spec{Type: "bad"})
			id := h.submitJob(model.Spec{})
			h.stopTerm()
			m.unreadableJobType = "bad"
			h.startTerm()
			a := h.connectAgent("a", 5)
			a.hello.Capabilities = append(a.hello.Capabilities, job.Capability{Type: "bad"})
			a.connect()
			h.advanceClock(time.Second)
			h.wantJobState(id, job.Dispatched)
			h.wantJobState(h.submitJob(model.Spec{}), job.Dispatched)
		})
	})

	t.Run("a failed scan for due jobs is retried", func(t *testing.T) {
		on(t, func(h *harness, m *faultyMachine) {
			m.failScans.Store(true)
			id := h.submitJob(model.Spec{RunAt: job.TimeOf(time.Now().Add(time.Second))})
			h.advanceClock(5 * time.Second)
			h.wantJobState(id, job.Scheduled)
			m.failScans.Store(false)
			h.advanceClock(2 * time.Second)
			h.wantJobState(id, job.Pending)
		})
	})

	t.Run("missing rows of events are loaded from the state machine", func(t *testing.T) {
		on(t, func(h *harness, _ *faultyMachine) {
			a := h.connectAgent("a", 1)
			first, second := h.submitJob(model.Spec{}), h.submitJob(model.Spec{})
			a.completeAttempt(a.acceptOnlyDispatch())
			a.completeAttempt(a.acceptOnlyDispatch())
			h.wantJobState(first, job.Completed)
			h.wantJobState(second, job.Completed)
		})
	})

	t.Run("Lead returns an error if the state cannot be loaded", func(t *testing.T) {
		on(t, func(h *harness, m *faultyMachine) {
			h.stopTerm()
			m.failScans.Store(true)
			h.allowLeadError = true
			h.startTerm()
			if !errors.Is(h.leadErr, errInjectedDiskFault) || !strings.Contains(h.leadErr.Error(), "load: ") {
				t.Errorf("Lead returned %v, want the injected fault", h.leadErr)
			}
			if h.scheduler.activeTerm.Load() != nil {
				t.Error("the term is still active")
			}
		})
	})

	t.Run("Lead returns an error if the feed was trimmed past its position", func(t *testing.T) {
		on(t, func(h *harness, m *faultyMachine) {
			h.allowLeadError = true
			close(m.feedTrimmedCh)
			h.submitJob(model.Spec{})
			if job.KindOf(h.leadErr) != job.NotFound {
				t.Errorf("Lead returned %v, want a NotFound error", h.leadErr)
			}
		})
	})
}

func TestMetricsCountEvents(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	runWithHarness(t, Config{Registerer: reg}, func(h *harness) {
		a := h.connectAgent("a", 1)
		h.submitJob(model.Spec{})
		h.submitJob(model.Spec{})
		a.completeAttempt(a.acceptOnlyDispatch())
		a.sendResult(a.acceptOnlyDispatch(), "failed", nil)
		h.submitJob(model.Spec{Queue: "other"})
		h.mustApply(&command.PauseQueue{Queue: "other", Paused: true})

		families, err := reg.Gather()
		if err != nil {
			t.Fatal(err)
		}
		got := make(map[string]float64)
		for _, f := range families {
			for _, m := range f.GetMetric() {
				var name strings.Builder
				name.WriteString(strings.TrimPrefix(f.GetName(), "orrery_scheduler_"))
				for _, l := range m.GetLabel() {
					name.WriteString(" " + l.GetValue())
				}
				got[name.String()] = m.GetCounter().GetValue() + m.GetGauge().GetValue() + float64(m.GetHistogram().GetSampleCount())
			}
		}
		want := map[string]float64{
			"active": 1, "agents_connected": 1, "active_attempts": 0, "window_jobs": 1,
			"dispatches_total": 2, "dispatch_latency_seconds": 2, "attempts_total completed": 1, "attempts_total failed": 1,
			"attempts_total lost": 0, "retries_total": 1, "queue_jobs other pending": 1, "queue_jobs default scheduled": 1,
		}
		for name, v := range want {
			if g, ok := got[name]; !ok || g != v {
				t.Errorf("%s is %v, want %v", name, g, v)
			}
		}
	})
}
