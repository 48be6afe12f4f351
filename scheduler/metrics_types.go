package scheduler

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
)

// overflowMetricLabel is the label value of the overflow series. That series counts the queues, job
// types and error kinds that have no series of their own. It also counts any that happen to be
// named "_other".
const overflowMetricLabel = "_other"

// maxErrorKindsPerType limits the number of error kinds that have their own series for one job
// type. The limit is needed because agents can report arbitrary kinds.
const maxErrorKindsPerType = 10

// typeMetrics counts attempts by job type. The first maxLabeledTypes job types get their own series,
// and the rest share one overflow series. The term's mutex guards it.
type typeMetrics struct {
	attempts, failures *prometheus.CounterVec
	durations          *prometheus.HistogramVec
	maxLabeledTypes    int

	seriesByType map[string]*jobTypeSeries
}

// jobTypeSeries holds the series of one job type.
type jobTypeSeries struct {
	jobType           string
	attemptsByOutcome [job.OutcomeNotReady + 1]prometheus.Counter // each is nil until first used
	attemptDuration   prometheus.Observer
	errorKinds        map[string]bool // the kinds that have a series
}

func newTypeMetrics(f promauto.Factory, limit int) *typeMetrics {
	return &typeMetrics{
		attempts: f.NewCounterVec(prometheus.CounterOpts{
			Name: "orrery_scheduler_type_attempts_total",
			Help: "Number of finished attempts, by job type and outcome.",
		}, []string{"type", "outcome"}),
		failures: f.NewCounterVec(prometheus.CounterOpts{
			Name: "orrery_scheduler_type_failures_total",
			Help: "Number of attempts that failed or timed out, by job type and error kind. " +
				"The first ten kinds of each type have their own series. The others are summed as _other.",
		}, []string{"type", "kind"}),
		durations: f.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "orrery_scheduler_attempt_duration_seconds",
			Help:    "Run time of the attempts that completed, failed or timed out, by job type. It is summed across suspensions and snoozes.",
			Buckets: metric.DurationBuckets(time.Millisecond, 24*time.Hour),
		}, []string{"type"}),
		maxLabeledTypes: limit,
		seriesByType:    make(map[string]*jobTypeSeries),
	}
}

// seriesFor returns the series in which a job type is counted.
func (m *typeMetrics) seriesFor(name string) *jobTypeSeries {
	if m.seriesByType[name] == nil && len(m.seriesByType) >= m.maxLabeledTypes {
		name = overflowMetricLabel
	}

	series := m.seriesByType[name]
	if series == nil {
		series = &jobTypeSeries{
			jobType:         name,
			attemptDuration: m.durations.WithLabelValues(name),
			errorKinds:      make(map[string]bool),
		}
		m.seriesByType[name] = series
	}
	return series
}

func (m *typeMetrics) observeAttempt(jobType string, fin *command.FinishAttempt, took time.Duration) {
	series := m.seriesFor(jobType)
	attempts := series.attemptsByOutcome[fin.Outcome]
	if attempts == nil {
		attempts = m.attempts.WithLabelValues(series.jobType, fin.Outcome.String())
		series.attemptsByOutcome[fin.Outcome] = attempts
	}
	attempts.Inc()

	failed := fin.Outcome == job.OutcomeFailed || fin.Outcome == job.OutcomeTimedOut
	if took >= 0 && (failed || fin.Outcome == job.OutcomeCompleted) {
		series.attemptDuration.Observe(took.Seconds())
	}

	if failed && fin.Error != nil {
		kind := fin.Error.Kind
		if !series.errorKinds[kind] && len(series.errorKinds) >= maxErrorKindsPerType {
			kind = overflowMetricLabel
		}
		series.errorKinds[kind] = true
		m.failures.WithLabelValues(series.jobType, kind).Inc()
	}
}
