package scheduler

import (
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// overflowMetricLabel is the label value of the overflow series. That series counts the queues, job
// types and error kinds that have no series of their own. It also counts any that happen to be
// named "_other".
const overflowMetricLabel = "_other"

// maxErrorKindsPerType limits the number of error kinds that have their own series for one job
// type. The limit is needed because agents can report arbitrary kinds.
const maxErrorKindsPerType = 10

// typeSeriesIdleTimeout is how long a job type must go without attempts before its series can be
// evicted.
const typeSeriesIdleTimeout = time.Hour

// typeMetrics counts attempts by job type. Up to maxLabeledTypes job types get their own series,
// and the rest share one overflow series. When there are too many types, the series of idle types
// are evicted to make room. A type is idle after typeSeriesIdleTimeout without an attempt.
type typeMetrics struct {
	attempts, failures *prometheus.CounterVec
	durations          *prometheus.HistogramVec
	maxLabeledTypes    int

	mu                sync.Mutex
	seriesByType      map[string]*jobTypeSeries
	lastUsedSeries    *jobTypeSeries // cached because consecutive attempts usually have the same type
	overflowSeries    *jobTypeSeries
	typeLimitExceeded bool // set once a job type has had to use overflowSeries because maxLabeledTypes was reached
}

// jobTypeSeries holds the series of one job type.
type jobTypeSeries struct {
	jobType           string
	attemptsByOutcome [job.OutcomeSnoozed + 1]prometheus.Counter // each is nil until first used
	attemptDuration   prometheus.Observer
	failuresByKind    map[string]prometheus.Counter

	// attemptCount counts the attempts. attemptCountAtLastScrape is the value of attemptCount at
	// the last scrape. idleSince is the time of the last scrape that saw new attempts.
	attemptCount, attemptCountAtLastScrape uint64
	idleSince                              time.Time
}

func newTypeMetrics(f promauto.Factory, limit int) *typeMetrics {
	m := &typeMetrics{
		attempts: f.NewCounterVec(prometheus.CounterOpts{
			Name: "orrery_scheduler_type_attempts_total", Help: "Number of finished attempts, by job type and outcome.",
		}, []string{"type", "outcome"}),
		failures: f.NewCounterVec(prometheus.CounterOpts{
			Name: "orrery_scheduler_type_failures_total", Help: "Number of attempts that finished with an error, by job type and error kind. " +
				"The first ten kinds of each type have their own series. The others are summed as _other.",
		}, []string{"type", "kind"}),
		durations: f.NewHistogramVec(prometheus.HistogramOpts{
			Name: "orrery_scheduler_attempt_duration_seconds", Help: "Run time of an attempt's handler, by job type. Lost and revoked attempts are excluded.",
			Buckets: []float64{.001, .01, .1, .5, 1, 5, 30, 120, 600, 3600},
		}, []string{"type"}),
		maxLabeledTypes: limit,
		seriesByType:    make(map[string]*jobTypeSeries),
	}
	m.overflowSeries = m.newSeries(overflowMetricLabel)
	f.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "orrery_scheduler_types_labeled", Help: "Number of job types that have their own series. Types beyond --metrics-label-limit are summed as _other.",
	}, func() float64 { return float64(m.evictIdleTypes(time.Now())) })
	return m
}

func (m *typeMetrics) newSeries(name string) *jobTypeSeries {
	return &jobTypeSeries{jobType: name, attemptDuration: m.durations.WithLabelValues(name), failuresByKind: make(map[string]prometheus.Counter)}
}

// seriesFor returns the series in which a job type is counted. The caller must hold m.mu.
func (m *typeMetrics) seriesFor(name string) *jobTypeSeries {
	if m.lastUsedSeries != nil && m.lastUsedSeries.jobType == name {
		return m.lastUsedSeries
	}
	s := m.seriesByType[name]
	switch {
	case s != nil:
	case name == overflowMetricLabel:
		return m.overflowSeries
	case len(m.seriesByType) >= m.maxLabeledTypes:
		m.typeLimitExceeded = true
		return m.overflowSeries
	default:
		s = m.newSeries(name)
		m.seriesByType[name] = s
	}
	m.lastUsedSeries = s
	return s
}

func (m *typeMetrics) observeAttempt(typ string, fin *command.FinishAttempt, took time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.seriesFor(typ)
	s.attemptCount++
	n := s.attemptsByOutcome[fin.Outcome]
	if n == nil {
		n = m.attempts.WithLabelValues(s.jobType, fin.Outcome.String())
		s.attemptsByOutcome[fin.Outcome] = n
	}
	n.Inc()
	if took >= 0 && fin.Outcome != job.OutcomeLost && fin.Outcome != job.OutcomeRevoked {
		s.attemptDuration.Observe(took.Seconds())
	}
	if fin.Error != nil {
		m.failureCounter(s, fin.Error.Kind).Inc()
	}
}

// failureCounter returns the counter for an error kind. The caller must hold m.mu.
func (m *typeMetrics) failureCounter(s *jobTypeSeries, kind string) prometheus.Counter {
	if n := s.failuresByKind[kind]; n != nil {
		return n
	}
	if len(s.failuresByKind) >= maxErrorKindsPerType {
		kind = overflowMetricLabel
		if n := s.failuresByKind[kind]; n != nil {
			return n
		}
	}
	n := m.failures.WithLabelValues(s.jobType, kind)
	s.failuresByKind[kind] = n
	return n
}

// evictIdleTypes deletes the series of idle job types, but only if there are more types than the
// limit allows. It returns the number of types that have their own series.
//
// It is called on each scrape. Detecting idle types here saves observeAttempt from reading the
// clock for every attempt.
func (m *typeMetrics) evictIdleTypes(now time.Time) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, s := range m.seriesByType {
		if s.idleSince.IsZero() || s.attemptCount != s.attemptCountAtLastScrape {
			s.attemptCountAtLastScrape, s.idleSince = s.attemptCount, now
			continue
		}
		if m.typeLimitExceeded && now.Sub(s.idleSince) >= typeSeriesIdleTimeout {
			delete(m.seriesByType, name)
			labels := prometheus.Labels{"type": name}
			m.attempts.DeletePartialMatch(labels)
			m.failures.DeletePartialMatch(labels)
			m.durations.DeletePartialMatch(labels)
			m.lastUsedSeries = nil
		}
	}
	m.typeLimitExceeded = m.typeLimitExceeded && len(m.seriesByType) >= m.maxLabeledTypes
	return len(m.seriesByType)
}
