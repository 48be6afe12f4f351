package scheduler

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	dto "github.com/prometheus/client_model/go"
)

// metricValues maps a metric's name and label values to its value. The value of a histogram is its
// sample count, and the key of each bucket ends in its bound, such as "<=5".
type metricValues map[string]float64

func scrapeMetrics(t *testing.T, reg *prometheus.Registry) metricValues {
	t.Helper()
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	values := make(metricValues)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			var key strings.Builder
			key.WriteString(strings.TrimPrefix(f.GetName(), "orrery_scheduler_"))
			for _, l := range m.GetLabel() {
				key.WriteString(" " + l.GetValue())
			}
			values[key.String()] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
			if f.GetType() == dto.MetricType_HISTOGRAM {
				values[key.String()] = float64(m.GetHistogram().GetSampleCount())
				for _, b := range m.GetHistogram().GetBucket() {
					values[fmt.Sprint(key.String(), " <=", b.GetUpperBound())] = float64(b.GetCumulativeCount())
				}
			}
		}
	}
	return values
}

// assertValues checks that the metrics have the wanted values. A wanted value of -1 means that the
// series must be absent.
func (m metricValues) assertValues(t *testing.T, want metricValues) {
	t.Helper()
	for key, v := range want {
		got, ok := m[key]
		if !ok {
			got = -1
		}
		if got != v {
			t.Errorf("%s is %v, want %v", key, got, v)
		}
	}
}

func TestMetrics_queues(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	runWithHarness(t, Config{Registerer: reg, MaxMetricLabels: 2}, func(h *harness) {
		submit := func(queue string, n, priority int) {
			for range n {
				h.submitJob(model.Spec{Type: fmt.Sprintf("t%d", n), Queue: queue, Priority: priority})
			}
		}
		submit("a", 1, 5)
		submit("b", 2, 5)
		h.advanceClock(30 * time.Second)
		scrapeMetrics(t, reg).assertValues(t, metricValues{
			"queue_jobs a pending": 1, "queue_jobs b pending": 2, "queues_aggregated": 0, "queue_jobs _other pending": -1,
			"queue_oldest_waiting_seconds a": 30,
			"type_jobs pending t1":           1, "type_jobs pending t2": 2, "types_aggregated": 0, "type_jobs pending _other": -1,
		})
		submit("c", 3, 5)
		submit("d", 1, 5)
		submit("_other", 9, 5)
		h.advanceClock(30 * time.Second)
		// Only two queues can have their own series, and a queue needs twice as many jobs to take a
		// series from another queue. Queue "c" (3 jobs) therefore replaces queue "a" (1 job), but
		// not queue "b" (2 jobs).
		scrapeMetrics(t, reg).assertValues(t, metricValues{
			"queue_jobs a pending": -1, "queue_jobs b pending": 2, "queue_jobs c pending": 3, "queue_jobs _other pending": 11, "queues_aggregated": 3,
			"queue_oldest_waiting_seconds b": 60, "queue_oldest_waiting_seconds c": 30, "queue_oldest_waiting_seconds a": -1, "queue_oldest_waiting_seconds _other": -1,
			"type_jobs pending t1": 2, "type_jobs pending t9": 9, "type_jobs pending _other": 5, "types_aggregated": 2,
		})
		submit("b", 1, 9) // this high-priority job is dispatched first, but the age must come from the oldest job
		h.advanceClock(30 * time.Second)
		scrapeMetrics(t, reg).assertValues(t, metricValues{"queue_oldest_waiting_seconds b": 90, "queue_jobs b pending": 3})
		h.stopTerm()
		scrapeMetrics(t, reg).assertValues(t, metricValues{"orrery_queue_backlog b": 3, "orrery_queue_backlog a": -1, "orrery_queue_backlog _other": 14})
		scrapeMetrics(t, reg).assertValues(t, metricValues{"queue_jobs b pending": -1, "queue_oldest_waiting_seconds b": -1, "queues_aggregated": -1, "type_jobs pending t1": -1, "active": 0})
	})
}

func TestQueueAgeQueriesAreLimited(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	counting := &ageQueryCountingMachine{}
	runWithWrappedMachine(t, Config{Registerer: reg}, func(m stateMachine) stateMachine {
		counting.stateMachine = m
		return counting
	}, func(h *harness) {
		for i := range 3 * maxSeeksPerJobAgeQuery {
			h.submitJob(model.Spec{Type: fmt.Sprintf("t%d", i), Queue: "q"})
		}
		h.advanceClock(30 * time.Second)
		for range 3 {
			scrapeMetrics(t, reg).assertValues(t, metricValues{"queue_oldest_waiting_seconds q": 30})
		}
		if counting.calls != 1 {
			t.Errorf("three scrapes queried the database %d times, want 1", counting.calls)
		}
	})
}

func TestMetricsWithManyQueues(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	manyQueues := &fixedQueuesMachine{}
	for i := range 5000 {
		info := record.QueueInfo{Queue: model.Queue{Name: fmt.Sprintf("q%04d", i)}}
		info.CountsByState[job.Running] = int64(i)
		manyQueues.queues = append(manyQueues.queues, info)
	}
	runWithWrappedMachine(t, Config{Registerer: reg}, func(m stateMachine) stateMachine {
		manyQueues.stateMachine = m
		return manyQueues
	}, func(*harness) {
		series := 0
		values := scrapeMetrics(t, reg)
		for key := range values {
			if strings.HasPrefix(key, "queue") {
				series++
			}
		}
		if want := 100*5 + 4 + 1; series != want {
			t.Errorf("got %d series for 5,000 queues, want %d", series, want)
		}
		values.assertValues(t, metricValues{"queue_jobs q4900 running": 4900, "queue_jobs q4899 running": -1, "queue_jobs _other running": 4899 * 4900 / 2, "queues_aggregated": 4900})
		manyQueues.queues = manyQueues.queues[:4950] // remove the largest queues
		scrapeMetrics(t, reg).assertValues(t, metricValues{"queue_jobs q4999 running": -1, "queue_oldest_waiting_seconds q4999": -1, "queue_jobs q4850 running": 4850, "queues_aggregated": 4850})
	})
}

// fixedQueuesMachine returns a fixed list of queues.
type fixedQueuesMachine struct {
	stateMachine
	queues []record.QueueInfo
}

func (m *fixedQueuesMachine) Queues() []record.QueueInfo { return slices.Clone(m.queues) }

func TestMetrics_types(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	runWithHarness(t, Config{Registerer: reg, MaxMetricLabels: 2}, func(h *harness) {
		m := h.scheduler.metrics
		end := func(typ string, outcome job.Outcome, kind string) {
			fin := &command.FinishAttempt{Outcome: outcome, NextState: job.Completed}
			if kind != "" {
				fin.Error = &job.Failure{Kind: kind}
			}
			m.observeOutcome(typ, fin, time.Second)
		}
		end("a", job.OutcomeCompleted, "")
		end("b", job.OutcomeFailed, "disk")
		end("c", job.OutcomeFailed, "disk")
		end("a", job.OutcomeSnoozed, "")
		end("a", job.OutcomeCancelled, "cancelled")
		end("_other", job.OutcomeLost, "lost")
		for i := range 20 {
			end("a", job.OutcomeFailed, fmt.Sprintf("kind%d", i))
		}
		scrapeMetrics(t, reg).assertValues(t, metricValues{
			"type_attempts_total completed a": 1, "type_attempts_total failed a": 20, "type_attempts_total failed b": 1, "type_attempts_total failed _other": 1,
			"type_attempts_total failed c": -1, "type_failures_total disk b": 1, "type_failures_total disk _other": 1, "type_failures_total kind9 a": 1,
			"type_failures_total kind10 a": -1, "type_failures_total _other a": 10, "type_failures_total lost _other": -1,
			"attempt_duration_seconds a": 21, "attempt_duration_seconds _other": 1,
		})
	})
}

func TestTypeMetricsCountAttempts(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	runWithHarness(t, Config{Registerer: reg}, func(h *harness) {
		a := h.connectAgent("a1", 1)
		h.submitJob(model.Spec{})
		d := a.acceptOnlyDispatch()
		h.advanceClock(5500 * time.Millisecond)
		a.sendSnoozeResult(d, job.Second)
		h.advanceClock(time.Second)
		d = a.acceptOnlyDispatch()
		a.completeAttempt(d)
		h.submitJob(model.Spec{MaxAttempts: 1})
		a.sendResult(a.acceptOnlyDispatch(), "failed", &wire.Failure{Kind: "disk", Message: "full"})
		scrapeMetrics(t, reg).assertValues(t, metricValues{
			"type_attempts_total completed work": 1, "type_attempts_total failed work": 1, "type_failures_total disk work": 1, "attempt_duration_seconds work": 2,
			"attempt_duration_seconds work <=5": 1, "attempt_duration_seconds work <=7": 2,
		})
	})
}

// ageQueryCountingMachine counts calls to OldestReadyTime.
type ageQueryCountingMachine struct {
	stateMachine
	calls int
}

func (c *ageQueryCountingMachine) OldestReadyTime(ctx context.Context, queue model.Key, seeks int) (job.Time, error) {
	c.calls++
	return c.stateMachine.OldestReadyTime(ctx, queue, seeks)
}

// BenchmarkObserveAttempt measures the cost of updating the per-type metrics for one attempt.
func BenchmarkObserveAttempt(b *testing.B) {
	for _, types := range []int{1, 8, 200} {
		b.Run(fmt.Sprintf("%d types", types), func(b *testing.B) {
			m := newTypeMetrics(promauto.With(prometheus.NewRegistry()), 100)
			names := make([]string, types)
			for i := range names {
				names[i] = fmt.Sprintf("type%d", i)
			}
			fin := &command.FinishAttempt{Outcome: job.OutcomeCompleted, NextState: job.Completed}
			i := 0
			b.ReportAllocs()
			for b.Loop() {
				m.observeAttempt(names[i%types], fin, time.Millisecond)
				i++
			}
		})
	}
}

func TestQueueAgeIncludesUnflushedChanges(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	runWithHarness(t, Config{Registerer: reg}, func(h *harness) {
		old := h.submitJob(model.Spec{Queue: "q"})
		h.advanceClock(30 * time.Second)
		h.submitJob(model.Spec{Queue: "q"})
		h.mustApply(&command.Cancel{Job: old})
		h.advanceClock(time.Second)
		scrapeMetrics(t, reg).assertValues(t, metricValues{"queue_oldest_waiting_seconds q": 1})
	})
}
