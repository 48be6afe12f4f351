package scheduler

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
)

// metrics holds the scheduler's Prometheus metrics. The counters advance only while this node is
// the leader. On a node that is not the leader, the gauges are 0 and the per-queue series are
// absent.
type metrics struct {
	dispatches         prometheus.Counter
	rejectedDispatches prometheus.Counter
	dispatchLatency    prometheus.Histogram
	attemptsByOutcome  [job.OutcomeNotReady + 1]prometheus.Counter
	retries            prometheus.Counter
	jobsFailedAsLost   prometheus.Counter
	rejectedResults    prometheus.Counter
	droppedLogLines    prometheus.Counter
	windowRefills      prometheus.Counter
	backoffTrips       map[deliveryFailure]prometheus.Counter
	jobTypeMetrics     *typeMetrics
}

func newMetrics(s *Scheduler, reg prometheus.Registerer) *metrics {
	factory := promauto.With(reg)
	counter := func(name, help string) prometheus.Counter {
		return metric.Counter(reg, "orrery_scheduler_"+name, help)
	}

	m := &metrics{
		dispatches: counter("dispatches_total", "Number of attempts dispatched to agents."),
		rejectedDispatches: counter("rejected_dispatches_total",
			"Number of dispatches that the state machine rejected because the job had changed or was being cancelled."),
		dispatchLatency: factory.NewHistogram(prometheus.HistogramOpts{
			Name:    "orrery_scheduler_dispatch_latency_seconds",
			Help:    "Time from when a job becomes ready until it is dispatched.",
			Buckets: metric.DurationBuckets(time.Millisecond, 24*time.Hour),
		}),
		retries: counter("retries_total", "Number of attempts that failed or timed out and whose job will be retried."),
		jobsFailedAsLost: counter("poison_total",
			"Number of jobs that failed because their attempts were lost."),
		rejectedResults: counter("rejected_results_total",
			"Number of results rejected because the agent no longer owned the attempt."),
		droppedLogLines: counter("dropped_log_lines_total",
			"Number of log lines dropped because too many were waiting to be committed. Agents resend them."),
		windowRefills: counter("window_refills_total", "Number of database reads that loaded pending jobs into memory."),
	}

	backoffs := factory.NewCounterVec(prometheus.CounterOpts{
		Name: "orrery_scheduler_agent_backoffs_total",
		Help: "Number of times that dispatch to an agent was paused because it repeatedly failed to accept jobs, " +
			"by the kind of the last failure.",
	}, []string{"reason"})
	m.backoffTrips = map[deliveryFailure]prometheus.Counter{}
	for _, failure := range []deliveryFailure{failureUnacked, failureRejected, failureLost} {
		m.backoffTrips[failure] = backoffs.WithLabelValues(string(failure))
	}

	m.jobTypeMetrics = newTypeMetrics(factory, s.cfg.MaxMetricLabels)
	outcomes := metric.CounterVec(reg, "orrery_scheduler_attempts_total", "Number of finished attempts, by outcome.", []string{"outcome"})
	for outcome := job.OutcomeCompleted; outcome <= job.OutcomeNotReady; outcome++ {
		m.attemptsByOutcome[outcome] = outcomes.WithLabelValues(outcome.String())
	}

	registerGauges(s, reg)
	if reg != nil {
		reg.MustRegister(newQueueMetrics(s), newResourceMetrics(s))
	}
	return m
}

// registerGauges registers the gauges that are computed from the current term on each scrape.
func registerGauges(s *Scheduler, reg prometheus.Registerer) {
	gauge := func(name, help string, value func(*leaderTerm) int) {
		metric.GaugeFunc(reg, "orrery_scheduler_"+name, help, func() float64 {
			t := s.loadedTerm()
			if t == nil {
				return 0
			}
			t.mu.Lock()
			defer t.mu.Unlock()
			return float64(value(t))
		})
	}

	gauge("active", "1 if this node is the leader and is scheduling jobs, otherwise 0.", func(*leaderTerm) int { return 1 })
	gauge("agents_connected", "Number of connected agents.", func(t *leaderTerm) int {
		return t.agents.countMatching(func(a *agent) bool { return a.connected() })
	})
	gauge("agents_in_backoff", "Number of connected agents that are limited to fewer jobs than their slot count "+
		"because they repeatedly failed to accept jobs.", func(t *leaderTerm) int {
		return t.agents.countMatching(func(a *agent) bool { return a.connected() && a.backoff.tripped() })
	})
	gauge("open_circuits", "Number of job types whose circuit breaker has stopped dispatch.", func(t *leaderTerm) int {
		return t.gates.circuits.countOpen()
	})
	gauge("credit", "Number of additional jobs that all agents together could receive now. "+
		"This can exceed the number of free slots, because agents prefetch short jobs.", func(t *leaderTerm) int {
		n := 0
		for _, a := range t.agents.byKey {
			n += t.credits.availableCredit(a)
		}
		return n
	})
	gauge("active_attempts", "Number of jobs that are dispatched to agents or running.", func(t *leaderTerm) int {
		return len(t.attempts.byJobID)
	})
	gauge("window_jobs", "Number of pending jobs in the scheduler's memory.", func(t *leaderTerm) int {
		n := 0
		for _, g := range t.readyGroups.groups {
			n += g.jobWindow.Len()
		}
		return n
	})
}

func (m *metrics) observeDispatch(row *model.Job) {
	m.dispatches.Inc()
	waited := max(0, row.DispatchedAt().Sub(row.WaitingSince()))
	m.dispatchLatency.Observe(waited.Duration().Seconds())
}

// observeOutcome records a finished attempt of a job type. The took argument is the attempt's run
// time as model.Job.RunTime defines it, or negative if that time is unknown.
func (m *metrics) observeOutcome(jobType string, fin *command.FinishAttempt, took time.Duration) {
	m.attemptsByOutcome[fin.Outcome].Inc()
	m.jobTypeMetrics.observeAttempt(jobType, fin, took)
	switch fin.Outcome {
	case job.OutcomeFailed, job.OutcomeTimedOut:
		if fin.NextState.Waiting() {
			m.retries.Inc()
		}
	case job.OutcomeLost:
		if fin.NextState == job.Failed {
			m.jobsFailedAsLost.Inc()
		}
	default:
	}
}
