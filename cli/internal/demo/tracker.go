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

// stallTimeout is how long the demonstration goes on without anything happening.
const stallTimeout = time.Minute

// jobTracker follows the feed of the demonstration's node. All but the channel is
// used by one goroutine.
type jobTracker struct {
	events chan job.Event
	// err is set before events is closed.
	err          error
	stop         context.CancelFunc
	jobs         map[job.ID]*trackedJob
	finishedJobs int
	// pendingNotices are losses and rescues that were not yet told.
	pendingNotices []recoveryNotice
}

// recoveryNotice is a loss or a rescue.
type recoveryNotice struct {
	kind    string // "lost", "revoked" or "rescue"
	job     job.ID
	attempt int
	agent   string
}

// trackedJob is what the feed told of one job.
type trackedJob struct {
	state        job.State
	attempt      int
	agent        string
	lostAttempts []lostAttempt
}

// lostAttempt is an attempt that was lost with its agent.
type lostAttempt struct {
	Attempt int    `json:"attempt"`
	Agent   string `json:"agent"`
	// Reason is "lost", or "revoked" when the agent was gone before it had the job.
	Reason string `json:"how"`
}

// rescuedJob is a job that came through the loss of its agent.
type rescuedJob struct {
	Job    job.ID        `json:"job"`
	Losses []lostAttempt `json:"losses"`
	// FinalAttempt is the attempt that finished the job, on the agent FinalAgentID.
	Attempt int       `json:"attempt"`
	Agent   string    `json:"agent"`
	State   job.State `json:"state"`
}

func startJobTracker(ctx context.Context, c *client.Client) *jobTracker {
	ctx, cancel := context.WithCancel(ctx)
	f := &jobTracker{events: make(chan job.Event, 256), jobs: map[job.ID]*trackedJob{}}
	done := make(chan struct{})
	f.stop = func() {
		cancel()
		<-done
	}
	go func() {
		defer close(done)
		defer close(f.events)
		for e, err := range c.Events(ctx, client.EventOptions{After: &job.EventID{}}) {
			if err != nil {
				f.err = err
				return
			}
			select {
			case f.events <- e:
			case <-ctx.Done():
				return
			}
		}
	}()
	return f
}

// record records one event.
func (t *jobTracker) record(e job.Event) {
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
		j.attempt, j.agent = e.Attempt, e.Agent
		if len(j.lostAttempts) > 0 {
			t.pendingNotices = append(t.pendingNotices, recoveryNotice{"rescue", e.Job, e.Attempt, e.Agent})
		}
	case job.JobLost, job.JobRevoked:
		reason := "lost"
		if e.Type == job.JobRevoked {
			reason = "revoked"
		}
		l := lostAttempt{cmp.Or(e.Attempt, j.attempt), cmp.Or(e.Agent, j.agent), reason}
		j.lostAttempts = append(j.lostAttempts, l)
		t.pendingNotices = append(t.pendingNotices, recoveryNotice{reason, e.Job, l.Attempt, l.Agent})
	case job.JobCompleted, job.JobFailed, job.JobTimedOut, job.JobCancelled, job.JobExpired:
		t.finishedJobs++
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

// rescuedJobs lists the jobs that lost an attempt, by id.
func (t *jobTracker) rescuedJobs() []rescuedJob {
	var all []rescuedJob
	for _, id := range slices.Sorted(maps.Keys(t.jobs)) {
		if j := t.jobs[id]; len(j.lostAttempts) > 0 {
			all = append(all, rescuedJob{id, j.lostAttempts, j.attempt, j.agent, j.state})
		}
	}
	return all
}

// waitUntil takes events, and shows progress, until cond holds.
func (d *demo) waitUntil(ctx context.Context, description string, cond func() bool) error {
	stalled := time.NewTimer(stallTimeout)
	defer stalled.Stop()
	for !cond() {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-d.agent.exited:
			return exit.Failuref("", "agent %s ended by itself", d.agent.id)
		case <-stalled.C:
			return exit.Failuref("", "nothing has happened for %s while waiting for %s; %d of %d jobs have ended", output.FormatElapsed(stallTimeout), description, d.tracker.finishedJobs, len(d.files))
		case e, ok := <-d.tracker.events:
			if !ok {
				return fmt.Errorf("follow the events: %w", d.tracker.err)
			}
			stalled.Reset(stallTimeout)
			d.tracker.record(e)
			if len(d.tracker.events) == 0 {
				d.printProgress() // what came together is told together
			}
		}
	}
	d.printProgress()
	return nil
}
