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
	stats := make([]*Stats, len(logs))
	for i := range logs {
		stats[i] = Evaluate(&logs[i], settings)
	}
	return stats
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
func Evaluate(log *record.ResultLog, settings *model.Settings) *Stats {
	stats := new(Stats)
	if _, err := stats.UnmarshalMsg(log.Aggregate); err != nil {
		// There is no summary yet, or an incompatible release wrote it. Learning the usual rates again
		// is better than detecting nothing.
		*stats = Stats{}
	}
	stats.ResultSubject = log.Subject
	stats.UpdatedAt = log.UpdatedAt

	for counts := log.Counts; len(counts) > 0; {
		groupLen := 1
		for counts[0].Unordered && groupLen < len(counts) && counts[groupLen].Unordered {
			groupLen++
		}
		stats.addInterleaved(counts[:groupLen], settings)
		counts = counts[groupLen:]
	}
	return stats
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
			isDue := (round*c.Count+phase)%rounds < c.Count // true in c.Count of the rounds
			if isDue {
				s.add(c, now, settings)
			}
		}
	}
}

// add applies the rules to one of a count's results.
func (s *Stats) add(count *record.ResultCount, now job.Time, settings *model.Settings) {
	f := failure{
		Example:  Example{ID: count.ID, Error: count.Error, Group: count.ErrorGroup, Final: count.Final},
		Repeated: count.Repeated || count.Retried,
	}
	switch count.Kind {
	case record.ResultCompleted:
		s.addSuccess(now, settings)
		return
	case record.ResultAttemptFailed:
		if count.Retried {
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
