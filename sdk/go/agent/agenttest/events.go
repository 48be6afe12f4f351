package agenttest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// DelayedSignal is a signal that arrives while the job runs. Create it with [After].
type DelayedSignal struct {
	delay   time.Duration
	payload any
}

// After returns an element for Job.Signals that arrives when the job has run for d of virtual time.
func After(d time.Duration, payload any) DelayedSignal { return DelayedSignal{d, payload} }

type signal struct {
	name    string
	payload job.JSON
	at      time.Duration
}

func encodeSignals(byName map[string][]any) (signals []signal, err error) {
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		for _, payload := range byName[name] {
			delayed, ok := payload.(DelayedSignal)
			if !ok {
				delayed = After(0, payload)
			}
			encoded, err := jsonvalue.Encode(delayed.payload)
			if err != nil {
				return nil, fmt.Errorf("encode signal %s: %w", name, err)
			}
			signals = append(signals, signal{name, encoded, delayed.delay})
		}
	}

	slices.SortStableFunc(signals, func(a, b signal) int { return cmp.Compare(a.at, b.at) })
	return signals, nil
}

// event is the arrival of a signal for a step, or the expiry of one of its timers.
type event struct {
	at   time.Duration
	step *step
	// branch is an index in step.waits. signal is an index in cluster.signals, or -1 for a timer.
	branch, signal int
}

// nextEvent returns the earliest event for the named steps, which may be in the future.
func (c *cluster) nextEvent(j *simJob, names []string) (event, bool) {
	var events []event
	for _, name := range names {
		s := j.step(name)
		if s.isClosed {
			continue
		}

		for branch, wait := range s.waits {
			if i := slices.IndexFunc(c.signals, func(x signal) bool { return x.name == wait.Signal }); i >= 0 {
				events = append(events, event{at: c.signals[i].at, step: s, branch: branch, signal: i})
			}
			if wait.Signal == "" || wait.TimeoutMillis > 0 {
				events = append(events, event{
					at:     s.startedAt + millis(wait.TimeoutMillis),
					step:   s,
					branch: branch,
					signal: -1,
				})
			}
		}
	}

	if len(events) == 0 {
		return event{}, false
	}
	// A timer, whose signal is -1, loses a tie.
	return slices.MinFunc(events, func(a, b event) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(min(b.signal, 0), min(a.signal, 0)))
	}), true
}

// fire ends the event's step, unless the event is the end of a backoff.
func (c *cluster) fire(e event) {
	s := e.step
	var outcome wire.CompletedStep
	switch {
	case s.kind == job.StepFunction:
		return // the agent retries the function
	case e.signal >= 0:
		outcome.Result = c.signals[e.signal].payload
		c.signals = slices.Delete(c.signals, e.signal, e.signal+1)
	case s.kind != job.StepSleep && s.kind != job.StepRace:
		outcome.Error = &wire.Failure{Kind: "timeout", Message: "the step timed out"}
	}

	if s.kind == job.StepRace {
		outcome.Index = s.count + e.branch
	}
	c.endStep(s, outcome)
}

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
