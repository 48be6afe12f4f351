package backend

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// maxPeriods is the number of periods in one row of a timeline. The API documentation repeats it.
const maxPeriods = 20

// AttemptPeriods returns a period for each stored attempt of j.
func AttemptPeriods(j *model.Job) []api.TimelinePeriod {
	periods := make([]api.TimelinePeriod, len(j.Attempts))
	for i := range j.Attempts {
		a := &j.Attempts[i]
		periods[i] = api.TimelinePeriod{
			StartedAt:  cmp.Or(a.StartedAt, a.FinishedAt, a.DispatchedAt),
			FinishedAt: a.FinishedAt,
			Failed:     a.Error != nil && !a.Outcome.Postpones(),
		}
	}
	return periods
}

// SummarizePeriods sorts periods, and returns the last ones and the duration of all. Time in which
// periods overlap counts once.
func SummarizePeriods(periods []api.TimelinePeriod, now job.Time) (last []api.TimelinePeriod, totalMS int64) {
	slices.SortStableFunc(periods, func(a, b api.TimelinePeriod) int { return cmp.Compare(a.StartedAt, b.StartedAt) })

	var countedUntil job.Time
	for _, p := range periods {
		from, to := max(p.StartedAt, countedUntil), cmp.Or(p.FinishedAt, now)
		if to > from {
			totalMS += to.Sub(from).Duration().Milliseconds()
			countedUntil = to
		}
	}
	return slices.Clone(sliceutil.Last(periods, maxPeriods)), totalMS
}
