package failures

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// Class selects a meter of Stats.
type Class int

// The classes of failures.
const (
	FailedAttempts Class = iota // includes timeouts
	LostAttempts                // includes those that were snoozed during an outage of their handler
	DeadLetters
	ExpiredJobs
	FailedRuns
)

// meterRule defines when an episode becomes an incident. At a steady failure rate of 1%, chance meets
// a rule about once in a million failures.
type meterRule struct {
	margin int64        // the tolerated rate is twice the usual rate plus this margin
	limit  int64        // the excess that is too high
	graces job.Duration // how long the episode must last, in multiples of health_grace
}

var rules = [...]meterRule{
	FailedAttempts: {margin: 4 * percent, limit: 5 * oneFailure, graces: 1},
	LostAttempts:   {margin: 4 * percent, limit: 5 * oneFailure, graces: 3}, // outlasts a restart of the agents
	DeadLetters:    {margin: 1 * percent, limit: 9 * oneFailure},
	ExpiredJobs:    {margin: 1 * percent, limit: 9 * oneFailure},
	FailedRuns:     {margin: 5 * percent, limit: 5 * oneFailure},
}

// Rates are fixed-point numbers, so that every node reports the same incidents.
const (
	percent    = 100
	oneFailure = 100 * percent
)

const (
	maxUsualTotal  = 20_000 // older results lose half of their weight at this count
	maxKnownErrors = 32
	// surgeLimit is the surge at which an incident has become much worse.
	surgeLimit = 20 * oneFailure
	// minResults is how many jobs or runs it takes to measure the rate of an incident.
	minResults = 50
	// minRecovery is how long results must be normal before an incident ends.
	minRecovery = 10 * job.Minute
	// After rareSuccess without a success, as for a nightly job, one final failure is an incident.
	rareSuccess = 6 * job.Hour
	// minStreak is the fewest consecutive failures that count as a streak.
	minStreak = 3
)

// failure is a failed attempt, job or run.
type failure struct {
	Example
	Class Class
	// Repeated is set if the job has been counted before. It can then prolong an episode, but adds no
	// excess, so the retries of one bad job are not an incident.
	Repeated bool
}

// addSuccess counts a completed job or run. Each success pays off as much of a meter's excess as the
// tolerated rate allows; see meterRule.
func (s *Stats) addSuccess(now job.Time, settings *model.Settings) {
	s.Results++
	s.SucceededAt = now
	s.FailingSince = 0

	for class := range s.Meters {
		meter := &s.Meters[class]
		meter.closeIfOver(now, settings.HealthWindow)
		meter.Passed++
		meter.Surge = max(meter.Surge-meter.SurgeRate, 0)
		meter.Streak = 0
		meter.Excess = max(meter.Excess-2*meter.usualOdds()-rules[class].margin, 0)
	}
	s.NewError.Passed++
}

// addFailure counts a failure. The episode becomes an incident once it has lasted for the rule's grace
// period, and one of the following is true:
//
//   - The excess of failures has reached the rule's limit.
//   - The failure continues a streak. The higher the usual rate, the longer the streak must be.
//   - The failure is final, and nothing has succeeded for rareSuccess.
//   - The failure is a dead letter of an open incident.
func (s *Stats) addFailure(f failure, now job.Time, settings *model.Settings) {
	s.FailingSince = cmp.Or(s.FailingSince, now)
	s.Latest = f.Example
	if f.Class == FailedAttempts || f.Class == FailedRuns {
		s.addError(f, now, settings.HealthWindow)
		s.Results++
	}

	meter, rule := &s.Meters[f.Class], rules[f.Class]
	meter.closeIfOver(now, settings.HealthWindow)
	meter.FailedAt = now
	rule.limit += meter.slack()
	maxExcess := rule.limit + 2*oneFailure

	isStreak := meter.Streak >= minStreak+meter.usualRate()/(2*percent)
	rarelySucceeds := rule.graces == 0 && now.Sub(s.SucceededAt) > rareSuccess
	if !f.Repeated {
		meter.Streak++
		s.extendSurge(f.Class, now, settings.HealthWindow)
		meter.Excess = min(meter.Excess+oneFailure, maxExcess)
	}

	isHigh := meter.Excess >= rule.limit || isStreak || rarelySucceeds || s.isLostToIncident(f, now, settings.HealthWindow)
	if !isHigh && (f.Repeated || meter.RaisedAt != 0) {
		return // neither a retry nor a tolerated failure during an incident prolongs the episode
	}

	meter.extend(f, now)
	meter.vote(f.Example)
	if isHigh && now.Sub(meter.Since) >= rule.graces*settings.HealthGrace {
		meter.RaisedAt = cmp.Or(meter.RaisedAt, now)
		meter.Excess = maxExcess
	}
}

// isLostToIncident reports whether f is a dead letter with the error of an open incident. Even one needs a retry.
func (s *Stats) isLostToIncident(f failure, now job.Time, window job.Duration) bool {
	attempts := &s.Meters[FailedAttempts]
	isNewDeadLetter := f.Class == DeadLetters && !f.Repeated
	return isNewDeadLetter && f.Group == attempts.Example.Group && attempts.IsIncident(now, window)
}

// extendSurge counts a failure, and detects that an open incident has become much worse.
func (s *Stats) extendSurge(class Class, now job.Time, window job.Duration) {
	meter := &s.Meters[class]
	if meter.Surge == 0 {
		rate, known := s.incidentRate(now, window)
		if !known || class == LostAttempts { // a restart of the agents loses many attempts at once
			return
		}
		meter.SurgeRate = min(2*max(rate, meter.usualRate())+rules[class].margin, oneFailure)
	}

	meter.Surge = min(meter.Surge+oneFailure-meter.SurgeRate, surgeLimit)
	if meter.Surge == surgeLimit {
		s.WorsenedAt = now
	}
}

// incidentRate returns the highest failure rate of the current episodes, and whether one of them is an
// incident with a known rate.
func (s *Stats) incidentRate(now job.Time, window job.Duration) (rate int64, known bool) {
	if s.NewError.IsIncident(now, window) {
		rate = s.NewError.rate()
		known = s.NewError.hasKnownRate()
	}
	for i := range s.Meters {
		m := &s.Meters[i]
		rate = max(rate, m.rate())
		known = known || (m.IsIncident(now, window) && m.hasKnownRate())
	}
	return rate, known
}

// hasKnownRate reports whether an incident has enough results for a comparison, or began as a single failure.
func (e *Episode) hasKnownRate() bool { return e.Total+e.Passed >= minResults || e.RaisedAt == e.Since }

// rate is the failure rate after the episode's first failure, so it is zero for a single failure.
func (e *Episode) rate() int64 { return max(e.Failed-1, 0) * oneFailure / max(e.Total+e.Passed-1, 1) }

// IsMild reports whether most jobs or runs succeeded during the episode.
func (e *Episode) IsMild() bool { return 2*e.Failed < e.Total }

// usualOdds is the usual number of failures for each success.
func (m *Meter) usualOdds() int64 {
	return m.usualRate() * oneFailure / (oneFailure - m.usualRate())
}

// slack raises a rule's limit if failures are common, because chance then causes larger clusters of them.
func (m *Meter) slack() int64 { return 150 * max(m.usualRate()-2*percent, 0) }

// usualRate starts at 1% and approaches the observed rate. It is computed as if there had been 300
// earlier results with 3 failures, so that the first few results cannot dominate it.
func (m *Meter) usualRate() int64 {
	return (m.UsualFailed + 3) * oneFailure / (m.UsualTotal + 300)
}

// closeIfOver clears an episode that has ended. Unless it was an incident or a burst, its results become
// part of the usual rate. A mild incident that lasts a day replaces the usual rate.
func (m *Meter) closeIfOver(now job.Time, window job.Duration) {
	isLastingMildIncident := m.RaisedAt != 0 && m.IsMild() && m.LastAt.Sub(m.RaisedAt) >= job.Day
	isBurst := m.Failed >= 5+m.slack()/oneFailure && m.Total <= 5*m.Failed
	switch {
	case isLastingMildIncident:
		scale := m.Total/maxUsualTotal + 1
		m.UsualFailed = m.Failed / scale
		m.UsualTotal = m.Total / scale
		m.AcceptedAt = now
	case m.IsIncident(now, window):
		return
	case m.RaisedAt != 0: // an incident that has ended
	case m.Excess > 0 && !m.hasRecovered(now): // it may still become an incident
		return
	case !isBurst:
		m.UsualFailed += m.Failed
		m.UsualTotal += m.Total + m.Passed
	}

	if m.UsualTotal >= maxUsualTotal {
		m.UsualFailed /= 2
		m.UsualTotal /= 2
	}
	*m = Meter{
		UsualFailed: m.UsualFailed,
		UsualTotal:  m.UsualTotal,
		FailedAt:    m.FailedAt,
		Streak:      m.Streak,
		AcceptedAt:  m.AcceptedAt,
	}
}

// vote updates Example with the Boyer-Moore majority vote, so that it shows the prevailing error.
func (m *Meter) vote(example Example) {
	if m.Lead == 0 || example.Group == m.Example.Group {
		m.Example = example
		m.Lead = min(m.Lead+1, 10)
	} else {
		m.Lead--
	}
}

func (e *Episode) extend(f failure, now job.Time) {
	if !f.Repeated || e.Failed == 0 {
		e.Failed++
		e.Total++
	}
	e.Since = cmp.Or(e.Since, now)
	e.LastAt = now
	// The successes since the previous failure are now inside the episode.
	e.Total += e.Passed
	e.Passed = 0
}

// hasRecovered reports whether there have been enough successes that the episode's rate would have caused
// several more failures.
func (e *Episode) hasRecovered(now job.Time) bool {
	return now.Sub(e.LastAt) >= minRecovery && e.Passed*e.Failed >= min(e.Failed, 8)*e.Total
}

// IsIncident reports whether the episode is an incident that has not ended. Without a recovery, an incident
// ends when its next failure is overdue by window.
func (e *Episode) IsIncident(now job.Time, window job.Duration) bool {
	if e.RaisedAt == 0 || e.hasRecovered(now) {
		return false
	}
	averageGap := e.LastAt.Sub(e.Since) / job.Duration(max(e.Failed, 1))
	return max(now.Sub(e.LastAt), e.LastAt.Sub(now)) < window+3*averageGap // the clock may have been set back
}

// addError counts an error, and raises an incident if it is new. An error is new for at most a day.
func (s *Stats) addError(f failure, now job.Time, window job.Duration) {
	if f.Group == "" {
		return // the result log had too many groups
	}

	episode := &s.NewError
	known := s.knownError(f.Group, now)
	if known == nil {
		return
	}

	known.LastAt = now
	if !f.Repeated {
		known.Count++
	}

	results := s.Results + 1 - known.ResultsBefore
	// A type with few jobs shows an outage only through its retries.
	persists := s.SucceededAt < known.FirstAt && now.Sub(known.FirstAt) >= 2*job.Minute
	recurs := known.Count >= 3 || persists && len(s.KnownErrors) < maxKnownErrors
	// An ordinary error also has a first occurrence, but it then recurs about as slowly as it appeared.
	sudden := recurs && known.ResultsBefore >= 20*results
	prevailing := known.Count >= 10 && 2*known.Count > results
	isRecent := known.FirstAt > episode.RaisedAt && now.Sub(known.FirstAt) < job.Hour

	switch {
	case f.Group == episode.Example.Group:
		if episode.IsIncident(now, window) && now.Sub(episode.Since) < job.Day {
			episode.extend(f, now)
			f.Final = f.Final || episode.Example.Final
			episode.Example = f.Example
		}
	case isRecent && (sudden || prevailing):
		*episode = Episode{
			Since:    known.FirstAt,
			RaisedAt: now,
			LastAt:   now,
			Failed:   known.Count,
			Total:    results,
			Example:  f.Example,
		}
	}
}

// knownError returns a group's entry for editing. It returns nil if the subject had so many recurring errors
// in the last day that another one means nothing.
func (s *Stats) knownError(group string, now job.Time) *KnownError {
	if i := slices.IndexFunc(s.KnownErrors, func(k KnownError) bool { return k.Group == group }); i >= 0 {
		return &s.KnownErrors[i]
	}

	if len(s.KnownErrors) >= maxKnownErrors {
		s.KnownErrors = slices.DeleteFunc(s.KnownErrors, func(k KnownError) bool { return now.Sub(k.LastAt) > job.Day })
	}
	if len(s.KnownErrors) >= maxKnownErrors {
		i := slices.IndexFunc(s.KnownErrors, func(k KnownError) bool { return k.Count <= 1 })
		if i < 0 {
			return nil
		}
		s.KnownErrors = slices.Delete(s.KnownErrors, i, i+1)
	}

	s.KnownErrors = append(s.KnownErrors, KnownError{Group: group, FirstAt: now, ResultsBefore: s.Results})
	return &s.KnownErrors[len(s.KnownErrors)-1]
}

// AcceptedSince reports whether an incident has become the usual rate after t.
func (s *Stats) AcceptedSince(t job.Time) bool {
	return slices.ContainsFunc(s.Meters[:], func(m Meter) bool { return m.AcceptedAt > t })
}

// RecoveredSince reports whether a job or run has succeeded after t, and no streak of failures has followed.
func (s *Stats) RecoveredSince(t job.Time) bool {
	return s.SucceededAt > t && !slices.ContainsFunc(s.Meters[:], func(m Meter) bool { return m.Streak >= minStreak })
}
