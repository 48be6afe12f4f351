package scheduler

import (
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// overflowMetricLabel is the label of what has no series of its own. It is the name of no queue,
// and a type or a kind that is called so is counted with the others.
const overflowMetricLabel = "_other"

// maxErrorKindsPerType is how many kinds of failures a type names; the agents make them up.
const maxErrorKindsPerType = 10

// typeSeriesIdleTimeout is after how long without an attempt a type gives up its place to another.
const typeSeriesIdleTimeout = time.Hour

// typeMetrics counts attempts by the type of their job. The first types that have any get
// a place, as many as there are; the rest share one. A place is kept until its type has
// been quiet for an hour and another wants it: then its series end.
type typeMetrics struct {
	attempts, failures *prometheus.CounterVec
	durations          *prometheus.HistogramVec
	maxLabeledTypes    int

	mu                sync.Mutex
	seriesByType      map[string]*jobTypeSeries
	lastUsedSeries    *jobTypeSeries // most attempts are of the same type as the one before
	overflowSeries    *jobTypeSeries
	typeLimitExceeded bool // an attempt was counted in overflowSeries
}

// jobTypeSeries are the series of one type.
type jobTypeSeries struct {
	jobType           string
	attemptsByOutcome [job.OutcomeSnoozed + 1]prometheus.Counter // nil until there is one
	attemptDuration   prometheus.Observer
	failuresByKind    map[string]prometheus.Counter

	// attemptCount counts the attempts, and attemptCountAtLastScrape is its value at the last scrape.
	// idleSince is the last scrape at which it had changed.
	attemptCount, attemptCountAtLastScrape uint64
	idleSince                              time.Time
}

func newTypeMetrics(f promauto.Factory, limit int) *typeMetrics {
	m := &typeMetrics{
		attempts: f.NewCounterVec(prometheus.CounterOpts{
			Name: "orrery_scheduler_type_attempts_total", Help: "Attempts that have ended, by the type of their job and outcome.",
		}, []string{"type", "outcome"}),
		failures: f.NewCounterVec(prometheus.CounterOpts{
			Name: "orrery_scheduler_type_failures_total", Help: "Attempts that have ended with an error, by the type of their job and the kind of the error. A type names its first ten kinds; the others are _other.",
		}, []string{"type", "kind"}),
		durations: f.NewHistogramVec(prometheus.HistogramOpts{
			Name: "orrery_scheduler_attempt_duration_seconds", Help: "From sending an attempt to its agent to its end, by the type of its job; those that were lost or taken back are left out.",
			Buckets: []float64{.001, .01, .1, .5, 1, 5, 30, 120, 600, 3600},
		}, []string{"type"}),
		maxLabeledTypes: limit,
		seriesByType:    make(map[string]*jobTypeSeries),
	}
	m.overflowSeries = m.newSeries(overflowMetricLabel)
	f.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "orrery_scheduler_types_named", Help: "Types of jobs that have series of their own; the others are summed as _other once --metric-names are taken.",
	}, func() float64 { return float64(m.evictIdleTypes(time.Now())) })
	return m
}

func (m *typeMetrics) newSeries(name string) *jobTypeSeries {
	return &jobTypeSeries{jobType: name, attemptDuration: m.durations.WithLabelValues(name), failuresByKind: make(map[string]prometheus.Counter)}
}

// seriesFor returns the counts for a type. The caller holds the mutex.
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

// observeAttempt counts the end of an attempt.
func (m *typeMetrics) observeAttempt(typ string, fin *command.Finish, took time.Duration) {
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

// failureCounter returns the counter of a kind of failures. The caller holds the mutex.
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

// evictIdleTypes takes the places of quiet types when others want them, and returns how many are
// taken. It is called with each scrape, so counting needs no clock.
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
