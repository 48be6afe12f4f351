package demo

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// eventStallTimeout is how long the demo waits for the next event before it fails.
const eventStallTimeout = time.Minute

// jobTracker tracks the state of the demo's jobs by following the event feed. A background
// goroutine fills the events channel. The methods are not safe for concurrent use.
type jobTracker struct {
	events chan job.Event
	// eventStreamErr is set before events is closed.
	eventStreamErr   error
	stop             context.CancelFunc
	jobs             map[job.ID]*trackedJob
	finishedJobCount int
	// unprintedNotices holds the notices that printProgress has not printed yet.
	unprintedNotices []recoveryNotice
}

// recoveryNotice describes one step in a job's recovery from the agent's crash: an attempt was
// lost, an attempt was revoked, or the job was dispatched again.
type recoveryNotice struct {
	kind    string // "lost", "revoked" or "rescue"
	jobID   job.ID
	attempt int
	agentID string
}

// trackedJob is the state of a job according to the event feed.
type trackedJob struct {
	state         job.State
	latestAttempt int
	latestAgentID string
	lostAttempts  []lostAttempt
}

// lostAttempt is an attempt that ended because its agent was killed.
type lostAttempt struct {
	Attempt int    `json:"attempt"`
	Agent   string `json:"agent"`
	// Reason is "revoked" if the agent was killed before it acknowledged the dispatch. Otherwise,
	// Reason is "lost".
	Reason string `json:"reason"`
}

// retriedJob is a job that was retried after its agent was killed.
type retriedJob struct {
	Job          job.ID        `json:"job"`
	LostAttempts []lostAttempt `json:"losses"`
	// FinalAttempt is the number of the attempt that finished the job. FinalAgentID identifies the
	// agent that ran that attempt.
	FinalAttempt int       `json:"attempt"`
	FinalAgentID string    `json:"agent"`
	State        job.State `json:"state"`
}

func startJobTracker(ctx context.Context, c *client.Client) *jobTracker {
	ctx, cancel := context.WithCancel(ctx)
	t := &jobTracker{events: make(chan job.Event, 256), jobs: map[job.ID]*trackedJob{}}
	done := make(chan struct{})
	t.stop = func() {
		cancel()
		<-done
	}
	go func() {
		defer close(done)
		defer close(t.events)
		for e, err := range c.Events(ctx, client.EventOptions{After: &job.EventID{}}) {
			if err != nil {
				t.eventStreamErr = err
				return
			}
			select {
			case t.events <- e:
			case <-ctx.Done():
				return
			}
		}
	}()
	return t
}

func (t *jobTracker) recordEvent(e job.Event) {
	if e.Job == 0 {
		return
	}
	j := t.jobs[e.Job]
	if j == nil {
		j = &trackedJob{}
		t.jobs[e.Job] = j
	}
	if e.State != 0 {
		j.state = e.State
	}
	switch e.Type {
	case job.JobDispatched:
		j.latestAttempt, j.latestAgentID = e.Attempt, e.Agent
		if len(j.lostAttempts) > 0 {
			t.unprintedNotices = append(t.unprintedNotices, recoveryNotice{"rescue", e.Job, e.Attempt, e.Agent})
		}
	case job.JobLost, job.JobRevoked:
		reason := "lost"
		if e.Type == job.JobRevoked {
			reason = "revoked"
		}
		l := lostAttempt{cmp.Or(e.Attempt, j.latestAttempt), cmp.Or(e.Agent, j.latestAgentID), reason}
		j.lostAttempts = append(j.lostAttempts, l)
		t.unprintedNotices = append(t.unprintedNotices, recoveryNotice{reason, e.Job, l.Attempt, l.Agent})
	case job.JobCompleted, job.JobFailed, job.JobTimedOut, job.JobCancelled, job.JobExpired:
		t.finishedJobCount++
	default:
	}
}

func (t *jobTracker) isRunning(id job.ID) bool {
	j := t.jobs[id]
	return j != nil && j.state == job.Running
}

func (t *jobTracker) allFinished(ids []job.ID) bool {
	return !slices.ContainsFunc(ids, func(id job.ID) bool {
		j := t.jobs[id]
		return j == nil || !j.state.Terminal()
	})
}

// rescuedJobs returns the jobs that lost at least one attempt, sorted by ID.
func (t *jobTracker) rescuedJobs() []retriedJob {
	var all []retriedJob
	for _, id := range slices.Sorted(maps.Keys(t.jobs)) {
		if j := t.jobs[id]; len(j.lostAttempts) > 0 {
			all = append(all, retriedJob{id, j.lostAttempts, j.latestAttempt, j.latestAgentID, j.state})
		}
	}
	return all
}

// waitUntil processes events and prints progress until cond returns true. It fails if the agent
// exits or if no event arrives for eventStallTimeout. The description names the awaited condition
// in the timeout error.
func (d *demo) waitUntil(ctx context.Context, description string, cond func() bool) error {
	stalled := time.NewTimer(eventStallTimeout)
	defer stalled.Stop()
	for !cond() {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-d.currentAgent.exited:
			return exit.Failuref("", "agent %s exited unexpectedly", d.currentAgent.id)
		case <-stalled.C:
			return exit.Failuref("", "no progress for %s while waiting for %s; %d of %d jobs have finished", output.FormatElapsed(eventStallTimeout), description, d.tracker.finishedJobCount, len(d.inputFiles))
		case e, ok := <-d.tracker.events:
			if !ok {
				return fmt.Errorf("follow the events: %w", d.tracker.eventStreamErr)
			}
			stalled.Reset(eventStallTimeout)
			d.tracker.recordEvent(e)
			if len(d.tracker.events) == 0 {
				d.printProgress() // wait until all buffered events are recorded, so that similar notices are printed on one line
			}
		}
	}
	d.printProgress()
	return nil
}
