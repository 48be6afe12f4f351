package health

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	// hangSlack is added to the time that a job may take. It leaves an alert three minutes to arrive by
	// three times the usual duration plus 15 minutes.
	hangSlack = 12 * job.Minute
	// holderSlack replaces hangSlack when naming the jobs that keep another from starting, which raises no alarm.
	holderSlack = job.Minute
	// minTypeSamples is the number of completed jobs that a type's baseline needs. Unlike a schedule's
	// jobs, they have different payloads.
	minTypeSamples = 100
	// minStepSamples is the number of completed runs that a step's baseline needs.
	minStepSamples = 5
)

// baseline describes how long the work of a schedule, a step or a job type takes. The zero value is unknown.
type baseline struct {
	known bool
	// usual is the median, and tolerated allows for ordinary variation around it.
	usual, tolerated job.Duration
	// precedent is a long duration that has proved normal, such as that of a weekly full backup.
	precedent job.Duration
}

func (b baseline) isExceeded(elapsed, slack job.Duration) bool {
	return b.known && elapsed > max(b.tolerated+slack, b.precedent+b.precedent/4)
}

// scheduleBaseline tolerates 2.5 to 3 times the median, depending on the variation. Its precedent is the
// second longest duration, so that one hang that ended in a success does not hide the next.
func scheduleBaseline(s *model.Schedule) baseline {
	outcomes := s.OutcomesOrZero()
	usual, ok := outcomes.UsualDuration()
	if !ok {
		return baseline{}
	}

	sorted := slices.Sorted(slices.Values(outcomes.Durations))
	longest, second := sorted[len(sorted)-1], sorted[len(sorted)-2]
	return baseline{known: true, usual: usual, tolerated: min(max(usual*5/2, longest*3/2), usual*3), precedent: second}
}

// IsUsualDuration reports whether a job or run of s may take as long as elapsed, given how much its
// durations vary. Unlike the limit for a hang, it adds no slack for short jobs.
func IsUsualDuration(s *model.Schedule, elapsed job.Duration) bool {
	b := scheduleBaseline(s)
	return b.known && elapsed <= max(b.tolerated, 2*b.precedent)
}

func typeBaseline(s *record.HistoryStats) baseline {
	if s.Completed < minTypeSamples {
		return baseline{}
	}
	return baseline{known: true, usual: s.Run.Percentile(50), tolerated: 3 * s.Run.Percentile(99), precedent: s.Run.Max}
}

// stepBaseline tolerates three times a step's longest duration, because each run has different input.
func stepBaseline(completed []*model.Run, stepID string) baseline {
	var durations []job.Duration
	for _, r := range completed {
		for i := range r.Steps {
			step := &r.Steps[i]
			if step.ID == stepID && step.State == job.StepCompleted && step.StartedAt != 0 {
				durations = append(durations, step.FinishedAt.Sub(step.StartedAt))
			}
		}
	}
	if len(durations) < minStepSamples {
		return baseline{}
	}

	slices.Sort(durations)
	return baseline{known: true, usual: durations[len(durations)/2], tolerated: 3 * slices.Max(durations)}
}
