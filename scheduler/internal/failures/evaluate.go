package failures

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// InNamespace returns the current statistics of a namespace's subjects, in no particular order.
func InNamespace(m *fsm.Machine, namespace string) []*Stats {
	logs := m.ResultLogs(func(l *record.ResultLog) bool { return l.Namespace == namespace })
	settings := m.Settings().EffectiveSettings()
	list := make([]*Stats, len(logs))
	for i := range logs {
		list[i] = Evaluate(&logs[i], settings)
	}
	return list
}

// Of returns the current statistics of one subject. They are empty if it has no results.
func Of(m *fsm.Machine, namespace string, subject model.ResultSubject) *Stats {
	logs := m.ResultLogs(func(l *record.ResultLog) bool { return l.Namespace == namespace && l.Subject == subject })
	if len(logs) == 0 {
		return &Stats{ResultSubject: subject}
	}
	return Evaluate(&logs[0], m.Settings().EffectiveSettings())
}

// Evaluate returns the statistics after all of a log's results.
func Evaluate(l *record.ResultLog, settings *model.Settings) *Stats {
	s := new(Stats)
	if _, err := s.UnmarshalMsg(l.Aggregate); err != nil {
		// There is no summary yet, or an incompatible release wrote it. Learning the usual rates again
		// is better than detecting nothing.
		*s = Stats{}
	}
	s.ResultSubject = l.Subject
	s.UpdatedAt = l.UpdatedAt
	for counts := l.Counts; len(counts) > 0; {
		n := 1
		for counts[0].Unordered && n < len(counts) && counts[n].Unordered {
			n++
		}
		s.addInterleaved(counts[:n], settings)
		counts = counts[n:]
	}
	return s
}

// addInterleaved spreads the results of each count evenly among the others. Adding one count after
// another would turn scattered failures into a streak.
func (s *Stats) addInterleaved(counts []record.ResultCount, settings *model.Settings) {
	var rounds int64
	now, end := counts[0].FirstAt, counts[0].LastAt
	for i := range counts {
		rounds = max(rounds, counts[i].Count)
		end = max(end, counts[i].LastAt)
	}
	for round := range rounds {
		// Assume the earliest time until the last round. The start of an incident selects the jobs to
		// retry, so it must not be late.
		if round > 0 && round == rounds-1 {
			now = end
		}
		for i := range counts {
			c := &counts[i]
			phase := rounds * int64(i) / int64(len(counts)) // keeps small counts out of the same round
			if (round*c.Count+phase)%rounds < c.Count {
				s.add(c, now, settings)
			}
		}
	}
}

// add applies the rules to one of c's results.
func (s *Stats) add(c *record.ResultCount, now job.Time, settings *model.Settings) {
	f := failure{
		Example:  Example{ID: c.ID, Error: c.Error, Group: c.ErrorGroup, Final: c.Final},
		Repeated: c.Repeated || c.Retried,
	}
	switch c.Kind {
	case record.ResultCompleted:
		s.addSuccess(now, settings)
		return
	case record.ResultAttemptFailed:
		if c.Retried {
			return // old dead letters that fail again are not a new problem
		}
		f.Class = FailedAttempts
	case record.ResultAttemptLost:
		f.Class = LostAttempts
	case record.ResultDeadLetter:
		f.Class = DeadLetters
	case record.ResultExpired:
		f.Class = ExpiredJobs
	case record.ResultRunFailed:
		f.Class = FailedRuns
	}
	s.addFailure(f, now, settings)
	s.recordIncident(&s.Meters[f.Class].Episode, now)
	s.recordIncident(&s.NewError, now)
}
