package agenttest

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// maxReplays bounds the test of a handler that never ends.
const maxReplays = 1000

// cluster simulates the leader for a job and its descendants. It runs one attempt at a time, and advances
// its virtual clock when every job is suspended.
type cluster struct {
	root *simJob
	jobs map[job.ID]*simJob
	// ready holds the jobs that can run, in order, and active is the one that does.
	ready, suspended []*simJob
	active           *simJob
	rollbacks        []*rollback
	lastID           job.ID
	// now is the virtual time since the start of the test.
	now time.Duration
	// signals holds the signals that no wait has consumed, in order of arrival.
	signals []signal
	// cancelAt is when the root is cancelled. Zero means never.
	cancelAt time.Duration
	// continuations is how many more times the root may continue as new.
	continuations int
	// isHalted is set once the test has interrupted the agent. No job is dispatched after that.
	isHalted bool
	// outbox holds the messages for the agent.
	outbox []wire.Message
}

// simJob is the job under test or one of its descendants.
type simJob struct {
	// dispatch describes the latest attempt, without its steps.
	dispatch wire.Dispatch
	// maxAttempts and retry are the defaults for the job's steps.
	maxAttempts int
	retry       job.Retry
	// parent is the step that started the job, or nil for the root. index is the job's position among its children.
	parent *step
	index  int

	history []wire.CompletedStep
	steps   map[string]*step
	// begun holds the same steps in order, and keeps them after the job has finished.
	begun []*step
	sagas sagaLedger
	// continuedUnsettled is set if the job was unsettled when it continued as new.
	continuedUnsettled bool
	// endedByRollback is set if the job got its result after a complete rollback.
	endedByRollback bool
	// awaited names the steps that the job was last suspended for.
	awaited []string
	// isShielded is set if the cluster must not cancel those steps.
	isShielded   bool
	continuation *wire.StepContinue
	cancelReason string
	isRunning    bool
	replays      int
	// cleanupDeadline is set once the job has been asked to clean up.
	cleanupDeadline time.Duration
	// result and finishedAt are set when the job has finished.
	result     *wire.Result
	finishedAt time.Duration
	// endedSteps, undone and children become Outcome.Steps, Outcome.Undone and Outcome.Children.
	endedSteps []string
	undone     []string
	children   []Child
}

func newCluster(j *Job, dispatch *wire.Dispatch) (*cluster, error) {
	signals, err := encodeSignals(j.Signals)
	if err != nil {
		return nil, err
	}

	root := &simJob{
		dispatch:    *dispatch,
		maxAttempts: dispatch.MaxAttempts,
		retry:       j.Retry,
		steps:       make(map[string]*step),
		isRunning:   true,
	}
	return &cluster{
		root:          root,
		active:        root,
		jobs:          map[job.ID]*simJob{dispatch.Job: root},
		lastID:        dispatch.Job,
		signals:       signals,
		cancelAt:      j.CancelAfter,
		continuations: j.Continuations,
	}, nil
}

// runningJob returns the job of a running attempt. It returns nil for an earlier attempt, whose messages may be resent.
func (c *cluster) runningJob(id job.ID, fence job.Fence) *simJob {
	if j := c.jobs[id]; j != nil && j.isRunning && j.dispatch.Fence == fence {
		return j
	}
	return nil
}

// handleResult ends an attempt. Depending on the result and on any cancellation, the job then finishes,
// continues as new or is suspended.
func (c *cluster) handleResult(result *wire.Result) {
	j := c.runningJob(result.Job, result.Fence)
	if j == nil {
		return
	}
	c.stopRunning(j)
	if result.Outcome == "suspended" || result.Outcome == "replay" {
		j.sagas.noteProgress()
	}

	if failure := j.incompleteCleanup(result); failure != nil {
		c.end(j, &wire.Result{Outcome: "failed", Error: failure})
		return
	}

	postpones := result.ParsedOutcome().Postpones()
	isCancelledWithoutCleanup := j.cancelReason != "" && !j.dispatch.CancelRequested
	hasCleanedUp := j.hasReceivedCancellation() && (result.Outcome == "completed" || result.Outcome == "replay")
	hasSucceeded := result.Outcome == "completed" || result.Outcome == "replay" && j.continuation != nil
	wasOvertaken := len(j.sagas.overtaken) > 0 && hasSucceeded
	endsAsCancelled := (isCancelledWithoutCleanup && postpones) || j.isCausedByCancellation(result.Error) || hasCleanedUp || wasOvertaken
	switch {
	case j.isCancelledInSaga() && result.Outcome != "completed":
		c.end(j, failedResult("cancelled", "cancelled", j.cancelReason))
	case result.Outcome == "replay" && len(j.sagas.abandoned) > 0:
		c.beginRollback(j, nil)
	case endsAsCancelled:
		c.end(j, failedResult("cancelled", "cancelled", j.cancelReason))
	case result.Outcome == "replay" && j.continuation != nil:
		c.continueAsNew(j)
	case result.Outcome == "suspended" && !c.isHalted:
		j.awaited = result.Waits
		j.dispatch.SuspendedAfter = 0
		if !slices.ContainsFunc(j.awaited, j.needsWork) {
			j.dispatch.SuspendedAfter = len(j.history)
		}
		j.isShielded = result.Shielded
		c.suspended = append(c.suspended, j)
	case postpones && j != c.root:
		// A child that snoozes waits for no step, so only a cancellation wakes it. The shield makes the
		// cancellation resume the child, instead of being delivered to its steps.
		j.awaited = nil
		j.isShielded = true
		c.suspended = append(c.suspended, j)
	default:
		c.end(j, result)
	}
}

func failedResult(outcome, kind, message string) *wire.Result {
	return &wire.Result{
		Outcome: outcome,
		Error:   &wire.Failure{Kind: kind, Message: message, Permanent: outcome == "failed"},
	}
}

func (c *cluster) stopRunning(j *simJob) {
	j.isRunning = false
	if c.active == j {
		c.active = nil
	}
}

// abort ends the test because of a mistake in it.
func (c *cluster) abort(message string) {
	result := failedResult("failed", "error", message)
	c.finish(c.root, result)
	for _, j := range c.jobs {
		c.finish(j, result)
	}
	c.root.result = result // the root may have finished before a child's cleanup
}

// isDone reports whether the root has finished, and no descendant can continue its cleanup.
func (c *cluster) isDone() bool {
	if c.root.result == nil {
		return false
	}
	if c.isHalted {
		return true
	}

	for _, j := range c.jobs {
		if j.isCleaningUp() {
			return false
		}
	}
	return true
}

// finish ends a job and cancels its unfinished children.
func (c *cluster) finish(j *simJob, result *wire.Result) {
	if j.result != nil {
		return
	}
	if j.isRunning {
		c.outbox = append(c.outbox, wire.Message{Cancel: &wire.Cancel{Job: j.dispatch.Job, Fence: j.dispatch.Fence}})
		c.stopRunning(j)
	}

	j.result = result
	j.finishedAt = c.now
	c.suspended = slices.DeleteFunc(c.suspended, func(other *simJob) bool { return other == j })
	c.discardSteps(j)
	if j.parent != nil {
		c.reportChild(j)
	}
}

func (c *cluster) discardSteps(j *simJob) {
	for _, name := range slices.Sorted(maps.Keys(j.steps)) {
		c.closeStep(j.steps[name])
	}
	clear(j.steps)
	j.history = nil
	j.awaited = nil
}

func (c *cluster) continueAsNew(j *simJob) {
	if j == c.root {
		if c.continuations <= 0 {
			c.finish(j, &wire.Result{Outcome: "continued"})
			return
		}
		c.continuations--
	}

	c.discardSteps(j)
	j.dispatch.Payload = j.continuation.Payload
	j.dispatch.PayloadBytes = j.continuation.PayloadBytes
	j.dispatch.Checkpoint = nil
	j.dispatch.Epoch++
	j.dispatch.SuspendedAfter = 0
	j.continuedUnsettled = j.isUnsettled()
	j.begun = nil
	j.sagas = sagaLedger{}
	j.continuation = nil
	c.replay(j)
}

// replay queues the next attempt of a job.
func (c *cluster) replay(j *simJob) {
	if j.replays == maxReplays {
		message := fmt.Sprintf("agenttest: job %d was replayed %d times; end its loop with Job.Signals or Job.CancelAfter",
			j.dispatch.Job, maxReplays)
		c.abort(message)
		return
	}

	j.replays++
	j.dispatch.Fence++
	j.dispatch.Attempt++
	j.dispatch.MaxAttempts++ // a replay does not use up an attempt

	if j != c.root && j.isCleaningUp() {
		c.ready = append(c.ready, j) // its parent does not wait for the cleanup
		return
	}
	c.ready = slices.Insert(c.ready, 0, j)
}

// flush dispatches the next attempt if none is active, and returns the messages for the agent.
func (c *cluster) flush() []wire.Message {
	for c.active == nil && !c.isHalted && !c.isDone() {
		if c.advanceRollbacks() || c.wakeJob() {
			continue
		}
		if len(c.ready) > 0 {
			c.startNextJob()
			continue
		}
		if c.hasRunningJobs() {
			break
		}
		c.advanceClock()
	}

	messages := c.outbox
	c.outbox = nil
	return messages
}

func (c *cluster) hasRunningJobs() bool {
	for _, j := range c.jobs {
		if j.isRunning {
			return true
		}
	}
	return false
}

// wakeJob replays a suspended job that can continue now, or stops one whose cleanup is overdue. It reports
// whether there was one.
func (c *cluster) wakeJob() bool {
	for _, j := range slices.Clone(c.suspended) {
		if j.isCleaningUp() && j.cleanupDeadline <= c.now {
			c.end(j, failedResult("cancelled", job.CleanupTimeoutKind, "the handler did not clean up in time"))
			return true
		}
		if c.canResume(j) {
			c.resume(j)
			return true
		}
	}
	return false
}

func (c *cluster) resume(j *simJob) {
	c.suspended = slices.DeleteFunc(c.suspended, func(other *simJob) bool { return other == j })
	c.replay(j)
}

// canResume ends the job's awaited steps as far as the clock or a cancellation allows, and reports whether
// the job can continue.
func (c *cluster) canResume(j *simJob) bool {
	if slices.ContainsFunc(j.awaited, func(name string) bool { return j.step(name).isClosed }) {
		return true
	}

	mustDeliverCancellation := j.dispatch.CancelRequested && !j.hasReceivedCancellation() && !j.isShielded
	if mustDeliverCancellation {
		c.deliverCancellation(j, j.awaited)
		return true
	}

	e, ok := c.nextEvent(j, j.awaited)
	if !ok || e.at > c.now {
		return false
	}
	c.fire(e)
	return true
}

// startNextJob dispatches the first ready job, unless it has finished while it was queued. The dispatch omits the
// job's history, which the agent reads in pages. It lists only the open waits and the steps that are being retried.
func (c *cluster) startNextJob() {
	j := c.ready[0]
	c.ready = c.ready[1:]
	if j.result != nil {
		return
	}

	dispatch := j.dispatch
	dispatch.MoreSteps = len(j.history)
	j.sagas.startAttempt(&dispatch)
	for name, s := range j.steps {
		// A node would not have ended the sleep or wait that woke the job, so the handler must return to it.
		isOpenOnNode := !s.isClosed || s.kind == job.StepSleep || s.kind == job.StepSignal
		if isOpenOnNode && slices.Contains(j.awaited, name) {
			dispatch.PendingWaits = append(dispatch.PendingWaits, name)
		}
		if s.attempts > 0 && !s.isClosed {
			dispatch.StepRetries = append(dispatch.StepRetries, wire.StepRetry{
				Name:            name,
				Attempts:        s.attempts,
				Epoch:           dispatch.Epoch,
				RemainingMillis: c.backoffMillis(s),
			})
		}
	}

	j.isRunning = true
	c.active = j
	c.outbox = append(c.outbox, wire.Message{Dispatch: &dispatch})
}

// advanceClock moves to the next event. If there is none, the test ends with the root suspended.
func (c *cluster) advanceClock() {
	var times []time.Duration
	for _, j := range c.suspended {
		if e, ok := c.nextEvent(j, j.awaited); ok {
			times = append(times, e.at)
		}
		if j.isCleaningUp() {
			times = append(times, j.cleanupDeadline)
		}
	}

	isCancellationNext := c.cancelAt > 0 && (len(times) == 0 || c.cancelAt < slices.Min(times))
	switch {
	case isCancellationNext:
		c.now = c.cancelAt
		c.cancelAt = 0
		c.cancel(c.root, "")
	case len(times) > 0:
		c.now = slices.Min(times)
	case c.root.result != nil:
		c.isHalted = true // the rollback of a descendant cannot continue
	default:
		c.finish(c.root, &wire.Result{Outcome: "suspended"})
	}
}
