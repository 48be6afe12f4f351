package record

//go:generate go run ../../internal/cmd/msgpgen history.go

//msgp:replace job.Time with:int64
//msgp:replace job.Duration with:int64
//msgp:ignore HistoryResolution SeriesKey

import "github.com/orrery-io/orrery/api/job"

// HistoryResolution is one of the resolutions at which history is stored.
type HistoryResolution struct {
	Step job.Duration
	// Kept is the number of periods that are kept. Periods expire by number instead of by age, so
	// that a clock that jumps forward deletes only one.
	Kept int64
}

// HistoryResolutions lists the resolutions, finest first. Each step is a multiple of the previous
// one. They hold a little more than twice an hour, a day, a week and 30 days, so that each of these
// ranges can be compared with the one before it.
var HistoryResolutions = [...]HistoryResolution{
	{job.Minute, 180},
	{10 * job.Minute, 300},
	{job.Hour, 360},
	{6 * job.Hour, 256},
}

const (
	// UptimeStep is the value of the step column for periods of uptime.
	UptimeStep job.Duration = 0
	// UptimeInterval is how often an idle leader writes a log entry to show that the cluster is up.
	UptimeInterval = 5 * job.Minute
	// minHistoryGap is the shortest outage that is recorded. An ordinary failover is shorter.
	minHistoryGap = 30 * job.Second
	// MaxHistoryClockSkew is the largest backward clock change that the history ignores. After a
	// smaller change, jobs are still counted in the latest minute.
	MaxHistoryClockSkew = 2 * job.Minute
	// OverflowName replaces the names in a SeriesKey once there are too many series.
	OverflowName = "*"
)

// HistoryPeriod is either one step of a resolution, or a period in which the cluster was up. Only
// the latter uses the fields after Start, which describe its latest log entry.
type HistoryPeriod struct {
	Start        job.Time `msg:"s"`
	End          job.Time `msg:"e,omitempty"`
	Term         uint64   `msg:"t,omitempty"`
	RestoreIndex uint64   `msg:"r,omitempty"`
}

// Continues reports whether a period of uptime extends to now, given the current leader's term. A
// leader that loses its quorum also loses its term, so silence within one term means that the
// cluster was idle. If it lasts longer than UptimeInterval allows, the process was suspended or its
// clock jumped.
func (p *HistoryPeriod) Continues(now job.Time, term uint64) bool {
	silence := job.Duration(now - p.End)
	longest := minHistoryGap
	if term == p.Term {
		longest = UptimeInterval + job.Minute
	}
	return silence >= -MaxHistoryClockSkew && silence < longest
}

// SeriesKey identifies a series. The series for a schedule's workflow runs has no type or queue.
type SeriesKey struct{ Namespace, Type, Queue, Schedule string }

// HistoryStats holds the statistics of one series in one period.
type HistoryStats struct {
	Submitted      int64     `msg:"s,omitempty"`
	Completed      int64     `msg:"c,omitempty"`
	Failed         int64     `msg:"f,omitempty"`
	Expired        int64     `msg:"e,omitempty"`
	FailedAttempts int64     `msg:"a,omitempty"`
	Wait           Histogram `msg:"w"`
	Run            Histogram `msg:"r"`
}

// Histogram is a sparse histogram of durations; see histogram.go. The zero value is empty.
type Histogram struct {
	// Bins lists the bins that have samples, in ascending order. The low byte of an element is the
	// bin's index, and the other bytes are its count.
	Bins  []int64      `msg:"b,omitempty"`
	Count int64        `msg:"n,omitempty"`
	Sum   job.Duration `msg:"s,omitempty"`
	Min   job.Duration `msg:"l,omitempty"`
	Max   job.Duration `msg:"h,omitempty"`
}

// Merge adds other to s. The two share no memory afterward.
func (s *HistoryStats) Merge(other *HistoryStats) {
	s.Submitted += other.Submitted
	s.Completed += other.Completed
	s.Failed += other.Failed
	s.Expired += other.Expired
	s.FailedAttempts += other.FailedAttempts
	s.Wait.Merge(&other.Wait)
	s.Run.Merge(&other.Run)
}

// Compact limits the stored size of s at some cost in precision, and reports whether s changed.
func (s *HistoryStats) Compact() bool {
	wait, run := s.Wait.compact(), s.Run.compact()
	return wait || run
}

// Activity returns the number of recorded events. It is zero only if s is empty.
func (s *HistoryStats) Activity() int64 {
	return s.Submitted + s.Completed + s.Failed + s.Expired + s.FailedAttempts + s.Wait.Count + s.Run.Count
}

// StartOfStep rounds t down to a multiple of step.
func StartOfStep(t job.Time, step job.Duration) job.Time { return t - t%job.Time(step) }
