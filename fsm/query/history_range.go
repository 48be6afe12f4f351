package query

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
)

// maxDefaultPoints is the most points that a range is divided into, unless the query sets a step or
// already uses the coarsest resolution.
const maxDefaultPoints = 180

// TimeRange includes Since and excludes Until.
type TimeRange struct{ Since, Until job.Time }

// previous returns the range of the same length that ends where r starts.
func (r TimeRange) previous() TimeRange { return TimeRange{2*r.Since - r.Until, r.Since} }

// chooseStep returns the range and step of the result, and the stored resolution to read. It uses
// the finest resolution that reaches back far enough, or a coarser one that gives the same points.
func (q *HistoryQuery) chooseStep() (aligned TimeRange, step job.Duration, source record.HistoryResolution) {
	for _, source = range record.HistoryResolutions {
		step = max(1, (q.Step+source.Step-1)/source.Step) * source.Step
		aligned = TimeRange{record.StartOfStep(q.Since, step), record.StartOfStep(q.Until-1, step).Add(step)}

		oldest := aligned.Since
		if q.Compare {
			oldest = aligned.previous().Since
		}
		isRetained := job.Duration(q.Now-oldest) < source.Step*job.Duration(source.Kept)
		isCoarseEnough := q.Step != 0 || job.Duration(aligned.Until-aligned.Since) <= maxDefaultPoints*step
		if isRetained && isCoarseEnough {
			break
		}
	}

	for _, coarser := range record.HistoryResolutions {
		if step%coarser.Step == 0 {
			source = coarser
		}
	}
	return aligned, step, source
}

// coverage lists the times that have data, ordered by start. The ranges may overlap.
type coverage []TimeRange

// newCoverage returns the periods of uptime, without the time before expiredBefore.
func newCoverage(uptime []storedPeriod, expiredBefore, now job.Time, term uint64) (ranges coverage) {
	for i, period := range uptime {
		if i == len(uptime)-1 && period.Continues(now, term) {
			period.End = max(period.End, now)
		}
		if period.End >= expiredBefore {
			ranges = append(ranges, TimeRange{max(period.Start, expiredBefore), period.End + 1})
		}
	}
	slices.SortFunc(ranges, func(a, b TimeRange) int { return cmp.Compare(a.Since, b.Since) })
	return ranges
}

// overlaps reports whether any part of r has data.
func (c coverage) overlaps(r TimeRange) bool {
	return slices.ContainsFunc(c, func(x TimeRange) bool { return x.Since < r.Until && r.Since < x.Until })
}

// gaps returns the parts of r that have no data.
func (c coverage) gaps(r TimeRange) (gaps []TimeRange) {
	for _, covered := range c {
		if end := min(covered.Since, r.Until); end > r.Since {
			gaps = append(gaps, TimeRange{r.Since, end})
		}
		r.Since = max(r.Since, covered.Until)
	}
	if r.Since < r.Until {
		gaps = append(gaps, r)
	}
	return gaps
}
