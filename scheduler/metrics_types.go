package scheduler

import (
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// otherLabel is the label of what has no series of its own. It is the name of no queue,
// and a type or a kind that is called so is counted with the others.
const otherLabel = "_other"

// maxErrorKindsPerType is how many kinds of failures a type names; the agents make them up.
const maxErrorKindsPerType = 10

// typeIdleTimeout is after how long without an attempt a type gives up its place to another.
const typeIdleTimeout = time.Hour

// typeMetrics counts attempts by the type of their job. The first types that have any get
// a place, as many as there are; the rest share one. A place is kept until its type has
// been quiet for an hour and another wants it: then its series end.
type typeMetrics struct {
	attempts, failures *prometheus.CounterVec
	durations          *prometheus.HistogramVec
	maxTypes           int

	mu         sync.Mutex
	byName     map[string]*typeCounts
	lastUsed   *typeCounts // most attempts are of the same type as the one before
	otherTypes *typeCounts
	overflowed bool // an attempt was counted in overflowSeries
}

// typeCounts are the series of one type.
type typeCounts struct {
	name           string
	outcomes       [job.OutcomeSnoozed + 1]prometheus.Counter // nil until there is one
	duration       prometheus.Observer
	failuresByKind map[string]prometheus.Counter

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
		maxTypes: limit,
		byName:   make(map[string]*typeCounts),
	}
	m.otherTypes = m.newCounts(otherLabel)
	f.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "orrery_scheduler_types_named", Help: "Types of jobs that have series of their own; the others are summed as _other once --metric-names are taken.",
	}, func() float64 { return float64(m.evictIdle(time.Now())) })
	return m
}

func (m *typeMetrics) newCounts(name string) *typeCounts {
	return &typeCounts{name: name, duration: m.durations.WithLabelValues(name), failuresByKind: make(map[string]prometheus.Counter)}
}

// countsFor returns the counts for a type. The caller holds the mutex.
func (m *typeMetrics) countsFor(name string) *typeCounts {
	if m.lastUsed != nil && m.lastUsed.name == name {
		return m.lastUsed
	}
	c := m.byName[name]
	switch {
	case c != nil:
	case name == otherLabel:
		return m.otherTypes
	case len(m.byName) >= m.maxTypes:
		m.overflowed = true
		return m.otherTypes
	default:
		c = m.newCounts(name)
		m.byName[name] = c
	}
	m.lastUsed = c
	return c
}

// observeAttempt counts the end of an attempt.
func (m *typeMetrics) observeAttempt(typ string, fin *command.Finish, took time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.countsFor(typ)
	c.attemptCount++
	n := c.outcomes[fin.Outcome]
	if n == nil {
		n = m.attempts.WithLabelValues(c.name, fin.Outcome.String())
		c.outcomes[fin.Outcome] = n
	}
	n.Inc()
	if took >= 0 && fin.Outcome != job.OutcomeLost && fin.Outcome != job.OutcomeRevoked {
		c.duration.Observe(took.Seconds())
	}
	if fin.Error != nil {
		m.failureCounter(c, fin.Error.Kind).Inc()
	}
}

// failureCounter returns the counter of a kind of failures. The caller holds the mutex.
func (m *typeMetrics) failureCounter(c *typeCounts, kind string) prometheus.Counter {
	if n := c.failuresByKind[kind]; n != nil {
		return n
	}
	if len(c.failuresByKind) >= maxErrorKindsPerType {
		kind = otherLabel
		if n := c.failuresByKind[kind]; n != nil {
			return n
		}
	}
	n := m.failures.WithLabelValues(c.name, kind)
	c.failuresByKind[kind] = n
	return n
}

// evictIdle takes the places of quiet types when others want them, and returns how many are
// taken. It is called with each scrape, so counting needs no clock.
func (m *typeMetrics) evictIdle(now time.Time) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, c := range m.byName {
		if c.idleSince.IsZero() || c.attemptCount != c.attemptCountAtLastScrape {
			c.attemptCountAtLastScrape, c.idleSince = c.attemptCount, now
			continue
		}
		if m.overflowed && now.Sub(c.idleSince) >= typeIdleTimeout {
			delete(m.byName, name)
			labels := prometheus.Labels{"type": name}
			m.attempts.DeletePartialMatch(labels)
			m.failures.DeletePartialMatch(labels)
			m.durations.DeletePartialMatch(labels)
			m.lastUsed = nil
		}
	}
	m.overflowed = m.overflowed && len(m.byName) >= m.maxTypes
	return len(m.byName)
}
