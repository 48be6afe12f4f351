package simulation

import (
	"cmp"
	"context"
	"maps"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
)

// outcomeCounts counts job events. A timeout counts as a failure.
type outcomeCounts map[outcomeKey]int64

type outcomeKey struct {
	namespace, jobType string
	event              job.EventType
}

func (c outcomeCounts) addEvents(events []model.Event) {
	for _, e := range events {
		key := outcomeKey{cmp.Or(e.Subject.Namespace, job.DefaultNamespace), e.JobType, e.Type}
		if endsUnstartedAttempt(&e) {
			c[outcomeKey{key.namespace, key.jobType, job.JobDispatched}]--
		}
		switch e.Type {
		case job.JobSubmitted, job.JobDispatched, job.JobCompleted, job.JobFailed, job.JobExpired:
			c[key]++
		case job.JobTimedOut:
			key.event = job.JobFailed
			c[key]++
		case job.NamespaceDeleted:
			maps.DeleteFunc(c, func(k outcomeKey, _ int64) bool { return k.namespace == e.Subject.Name })
		default:
		}
	}
}

// endsUnstartedAttempt reports whether e ends an attempt for which the history has no wait time.
func endsUnstartedAttempt(e *model.Event) bool {
	endsAttempt := e.EndsJob() || e.Type == job.JobLost || e.Type == job.JobRevoked || e.Type == job.JobChanged || e.Type == job.JobRollingBack
	return endsAttempt && e.Fence != 0 && e.Row.StartedAt == 0
}

// outcomesInHistory returns the counts that the history holds for all namespaces.
func (l *recordedLog) outcomesInHistory(m *fsm.Machine) outcomeCounts {
	counts, now := outcomeCounts{}, job.TimeOf(time.Now())
	for _, ns := range m.Namespaces() {
		q := &query.HistoryQuery{GroupBy: "type", Limit: 500, Now: now, TimeRange: query.TimeRange{Since: now.Add(-60 * job.Day), Until: now.Add(job.Day)}}
		if ns.Name != job.DefaultNamespace {
			q.Namespace = ns.Name
		}
		h, err := m.Query().History(context.Background(), q)
		if err != nil {
			l.failTest("read the history: %v", err)
			break
		}
		for _, s := range h.Series {
			counts[outcomeKey{ns.Name, s.Name, job.JobSubmitted}] = s.Total.Submitted
			counts[outcomeKey{ns.Name, s.Name, job.JobDispatched}] = s.Total.Wait.Count
			counts[outcomeKey{ns.Name, s.Name, job.JobCompleted}] = s.Total.Completed
			counts[outcomeKey{ns.Name, s.Name, job.JobFailed}] = s.Total.Failed
			counts[outcomeKey{ns.Name, s.Name, job.JobExpired}] = s.Total.Expired
		}
		for _, c := range m.JobCountsByQueueAndType(q.Namespace) { // their wait times are not known yet
			counts[outcomeKey{ns.Name, c.Type, job.JobDispatched}] += c.CountsByState[job.Dispatched]
		}
	}
	maps.DeleteFunc(counts, func(_ outcomeKey, n int64) bool { return n == 0 })
	return counts
}

// checkHistory compares the flushed history with the events of all committed entries.
func (l *recordedLog) checkHistory(m *fsm.Machine) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.outcomes, func(_ outcomeKey, n int64) bool { return n == 0 })
	if got := l.outcomesInHistory(m); !maps.Equal(got, l.outcomes) {
		l.failTest("the history counts\n%v, but the events were\n%v", got, l.outcomes)
	}
}
