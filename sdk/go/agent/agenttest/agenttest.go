package agenttest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/internal/currentjob"
)

// Job describes the job that is passed to the handler under test. The zero value is the first
// attempt of job 1, with no payload. If a field has no comment, see the field with the same name in
// [agent.RawJob].
type Job struct {
	ID job.ID // defaults to 1
	// Fence is the attempt's fencing token. It defaults to 1.
	Fence job.Fence
	// Type is the job type. It defaults to "test".
	Type string
	// Queue is the job's queue. It defaults to "default".
	Queue string
	// Payload is the job's JSON payload. A json.RawMessage or job.JSON value is passed unchanged.
	// A []byte is a binary payload, and any other value is encoded with encoding/json.
	//
	// PayloadBytes is a binary payload. Do not set both Payload and PayloadBytes.
	Payload      any
	PayloadBytes []byte
	// LastCheckpoint is the checkpoint saved by an earlier attempt.
	LastCheckpoint []byte
	// Signals holds the payloads of the signals that the job has received, by signal name and oldest
	// first. Payloads are encoded with encoding/json. Wrap a payload in [After] to deliver it later. If
	// nothing can end the job's waits, Outcome.State is "suspended".
	Signals map[string][]any
	// CancelAfter cancels the job when it has run for this much virtual time. Zero means never.
	CancelAfter time.Duration
	// Continuations is how many times the job may continue as new. The next time, the test ends, and
	// Outcome.State is "continued".
	Continuations int
	// CodeChanged makes the handler's code count as changed each time the job resumes. To test a deployment, pass a
	// handler that runs the old code in the first attempt, and the new code afterward.
	CodeChanged bool
	// Retry is the job's retry policy. Together with MaxAttempts, it is the default for the job's steps.
	Retry job.Retry
	// Children registers real or fake handlers for the job's descendants. To fake a workflow, register a
	// handler under its name. Descendants share Signals and Secrets with the job.
	//
	// Children run one at a time, in input order, until they finish or are suspended. Their steps are retried,
	// but their handlers are not. A child that snoozes never finishes, and detached children do not run. A
	// cancelled child can clean up. Its parent does not wait for that, but [Run] does. The compensations of
	// an [agent.Saga] also run as children.
	Children func(*agent.Agent)
	// Attempt defaults to 1. MaxAttempts defaults to 5, or to 20 if the job has an OrderingKey.
	Attempt, MaxAttempts int
	// OrderingKey is the ordering key of the job or its task. It affects only the default of MaxAttempts.
	OrderingKey string
	// Snoozed is the number of earlier attempts that snoozed the job.
	Snoozed  int
	Priority int
	// Timeout limits the duration of the attempt. Zero means no limit.
	Timeout time.Duration
	// Lease is the duration of the agent's lease. It defaults to 15 seconds. See
	// [Attempt.LoseLease].
	Lease         time.Duration
	Metadata      map[string]string
	Tags          []string
	CorrelationID string
	Traceparent   string
	// Resources holds the number of units that the job asks for. Their IDs count from 0, unless you pass
	// other Config.Resources to [StartAgent].
	Resources map[string]int
	// Secrets holds the values of the job's secrets, by name. Only a real node masks them in the output.
	Secrets map[string]string
	// Schedule and Tick simulate a job created by a schedule. They are the schedule's name and the
	// planned time.
	Schedule string
	Tick     time.Time
	// Batch is the ID of the batch that contains the job.
	//
	// Set CallbackOf to the ID of a batch to simulate that batch's callback job, which the cluster
	// creates when the batch completes.
	Batch, CallbackOf job.ID
	Parent            job.ID
	// FailureOf simulates a failure handler's job. See also [RunWithFailureHandler].
	FailureOf *job.FailedJob
	// IsCall invokes the handler as a call instead of a job. A call uses only the fields Type, Payload,
	// PayloadBytes, Timeout and Traceparent.
	IsCall bool
}

// Outcome holds the data that a cluster would record for the attempt.
type Outcome struct {
	// State is "completed", "failed", "timed_out", "cancelled", "snoozed", "suspended", "not_ready" or "continued".
	//
	// State is empty if the agent reported no result. This happens when the agent loses the attempt
	// or is stopped. A cluster would count such an attempt as lost.
	State string
	// Result holds the handler's return value as JSON. A binary return value is in ResultBytes
	// instead. Use the [Result] function to decode either field.
	Result      job.JSON
	ResultBytes []byte
	// Failure describes the handler's error. It is nil if the attempt completed.
	Failure *Failure
	// Snooze is the requested delay if State is "snoozed".
	Snooze time.Duration
	// ResultDiscarded is true if the handler succeeded, but its return value could not be stored.
	ResultDiscarded bool
	// Warning is the reason for ResultDiscarded, or else the text passed to [agent.RawJob.SetWarning].
	Warning string
	// Logs holds the lines of the job's log, in order.
	Logs []job.LogLine
	// Progress holds the progress reports that the agent sent. Some of the handler's reports may be
	// missing, because the agent sends only the latest report, at most once per 100 ms. If a report
	// is still unsent when the handler returns, the agent discards it. The At field of each report
	// is zero.
	Progress []job.Progress
	// Steps lists the names of the durable steps, sleeps and waits that ended, in order.
	Steps []string
	// Undone lists the steps whose compensations have completed, in the order in which they ran.
	Undone []string
	// Standing lists the steps of sagas whose work is done and was not undone. Unknown lists those that did not
	// complete, but may have done their work. A map can be in both.
	Standing, Unknown []string
	// Replays is how many times the handler was called again after its first call.
	Replays int
	// Elapsed is the virtual time that the job spent in sleeps, waits and backoffs.
	Elapsed time.Duration
	// NextPayload is the JSON payload with which the job continues if State is "continued".
	NextPayload job.JSON
	// Children lists the jobs and runs that the handler started, including detached ones, in order.
	Children []Child
	// Checkpoint is the last checkpoint that the handler saved.
	Checkpoint []byte
	// Parts holds the values that the handler sent with [agent.RawJob.Send], without those that a later
	// attempt replaced.
	Parts []Part
	// FailureHandler is the outcome of the handler that [RunWithFailureHandler] ran, or nil.
	FailureHandler *Outcome
}

// Child is a job or workflow run that the handler started.
type Child struct {
	// Step is the name of the step, and Type is the job type or the workflow's name.
	Step, Type string
	// Payload is the JSON payload or the run's input. A binary payload is in PayloadBytes instead.
	Payload      job.JSON
	PayloadBytes []byte
}

// Part is one value in the streamed response to a call. Either Data (JSON) or Bytes (binary) is
// set.
type Part struct {
	Data  job.JSON
	Bytes []byte
}

// Failure describes why an attempt did not complete.
type Failure struct {
	// Kind classifies the failure, and Message is the error message. Kind comes from the handler's
	// [agent.Error], or the agent assigns one of these values: "error", "panic", "timeout",
	// "cancelled", "snoozed", "bad_payload" or, for a call, "result_discarded".
	Kind, Message string
	// Step is the durable step that caused the failure, if any.
	Step string
	// Stack is the stack trace if the handler panicked.
	Stack    string
	ExitCode *int
	// HTTPStatus is the value of [agent.Error.HTTPStatus], or zero.
	HTTPStatus int
	// Permanent reports that the job must not be retried. RetryAfter is the retry delay that the
	// handler requested, or zero.
	Permanent  bool
	RetryAfter time.Duration
}

// Result decodes the handler's return value into R, in the same way as client.Result. If R is
// []byte, it receives the binary result or the undecoded JSON. An empty result decodes to the zero
// value. Result returns an error if the attempt did not complete or the result cannot be decoded
// into R.
func Result[R any](outcome Outcome) (R, error) {
	var result R
	if outcome.State != "completed" {
		if outcome.Failure != nil {
			return result, errors.New("the attempt ended in state " + outcome.State + ": " + outcome.Failure.Message)
		}
		return result, errors.New("the attempt reported no result; a cluster would count it as lost")
	}
	if outcome.ResultDiscarded {
		return result, errors.New("the attempt completed, but its result was discarded: " + outcome.Warning)
	}

	if raw, ok := any(&result).(*[]byte); ok {
		*raw = outcome.ResultBytes
		if *raw == nil {
			*raw = outcome.Result
		}
		return result, nil
	}

	if len(outcome.Result) == 0 {
		if len(outcome.ResultBytes) > 0 {
			return result, errors.New("the result is raw bytes; decode it into []byte")
		}
		return result, nil
	}
	if err := jsonvalue.Decode(outcome.Result, &result); err != nil {
		return result, fmt.Errorf("decode the result: %w", err)
	}
	return result, nil
}

// Run executes j with the handler fn and returns its outcome. It replays the handler after each
// suspension, but does not retry a handler that fails.
//
// A client's requests with the handler's context fail, so that they cannot reach a real cluster. The exception is a
// client with IgnoreEnvironment, such as those of tasktest and servertest.
func Run[In, Out any](t testing.TB, fn func(context.Context, *agent.Job[In]) (Out, error), j Job) Outcome {
	t.Helper()
	return Start(t, fn, j).Wait()
}

// Attempt is a running attempt, returned by [Start] or [StartAgent]. Its methods are safe for
// concurrent use.
type Attempt struct {
	t     testing.TB
	agent *agent.Agent
	node  *fakeNode
	// handlerStarted is closed when the handler is first called. handlerSlot is full while it runs.
	handlerStarted, handlerSlot chan struct{}
	startedOnce                 sync.Once
	// requestDrain cancels the context that was passed to Agent.Run. agentDone is closed when
	// Agent.Run returns.
	requestDrain context.CancelFunc
	agentDone    chan struct{}
}

// Start begins an attempt of j with the handler fn and returns without waiting for it. The agent is
// closed automatically when the test finishes.
func Start[In, Out any](t testing.TB, fn func(context.Context, *agent.Job[In]) (Out, error), j Job) *Attempt {
	t.Helper()
	j.Type = cmp.Or(j.Type, "test")
	return StartAgent(t, agent.Config{}, func(a *agent.Agent) { agent.Handle(a, j.Type, fn) }, j)
}

// StartAgent is like [Start], but calls register to set up the agent's handlers and middleware. One
// of the handlers must be for j.Type. StartAgent ignores cfg.Addrs, cfg.HTTP and cfg.Slots. If
// cfg.Log is nil, the agent's log is discarded.
func StartAgent(t testing.TB, cfg agent.Config, register func(*agent.Agent), j Job) *Attempt {
	t.Helper()
	dispatch, err := j.toDispatch()
	if err != nil {
		t.Fatalf("agenttest: encode the payload: %v", err)
	}
	simulated, err := newCluster(&j, dispatch)
	if err != nil {
		t.Fatalf("agenttest: %v", err)
	}

	attempt := &Attempt{
		t:              t,
		node:           newFakeNode(dispatch, simulated, j.IsCall, cmp.Or(j.Lease, 15*time.Second)),
		handlerStarted: make(chan struct{}),
		handlerSlot:    make(chan struct{}, 1),
		agentDone:      make(chan struct{}),
	}

	cfg.Addrs = []string{"http://agenttest"}
	// A job cannot be suspended while one of its steps is running, so it keeps its slot. Provide enough slots
	// that its descendants never have to wait for one.
	cfg.Slots = 10_000
	if cfg.Resources == nil {
		for name, units := range j.Resources {
			cfg.Resources = append(cfg.Resources, agent.Resource{Name: name, Units: units})
		}
	}
	cfg.ID = cmp.Or(cfg.ID, "agenttest")
	cfg.HTTP = &http.Client{Transport: attempt.node}
	cfg.HealthAddr = "off"
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	cfg.IgnoreEnvironment = true
	attempt.agent, err = agent.New(cfg)
	if err != nil {
		t.Fatalf("agenttest: %v", err)
	}
	attempt.agent.Use(attempt.trackHandler)

	register(attempt.agent)
	if j.Children != nil {
		j.Children(attempt.agent)
	}

	ctx, cancel := context.WithCancel(context.WithValue(t.Context(), currentjob.SimulatedKey{}, true))
	attempt.requestDrain = cancel
	go func() {
		defer close(attempt.agentDone)
		if err := attempt.agent.Run(ctx); err != nil && ctx.Err() == nil {
			t.Errorf("agenttest: %v", err)
		}
	}()
	t.Cleanup(func() {
		cancel()
		_ = attempt.agent.Close()
		<-attempt.agentDone
		attempt.node.close()
	})
	return attempt
}

// trackHandler is the outermost middleware. It observes the handler of the job under test.
func (at *Attempt) trackHandler(next agent.HandlerFunc) agent.HandlerFunc {
	return func(ctx context.Context, j *agent.RawJob) (any, error) {
		if j.ID > at.node.jobDispatch.Job { // a descendant
			return next(ctx, j)
		}

		at.handlerSlot <- struct{}{}
		defer func() { <-at.handlerSlot }()

		at.startedOnce.Do(func() { close(at.handlerStarted) })
		// The agent sends no result after it has lost the lease, so halt the node, or Wait would block forever.
		// The context also has this cause if the handler itself returned ErrLeaseLost.
		context.AfterFunc(ctx, func() {
			if errors.Is(context.Cause(ctx), agent.ErrLeaseLost) {
				at.node.halt()
			}
		})
		return next(ctx, j)
	}
}

// Started returns a channel that is closed when the handler has been called.
func (at *Attempt) Started() <-chan struct{} { return at.handlerStarted }

// Cancel cancels the job or call, so that the handler's context is cancelled with the cause
// [agent.ErrCancelled]. After [agent.AllowCleanup], a step returns that error instead. The reason may be empty.
//
// Cancel, Drop, LoseLease and Stop all wait for the handler to start first.
func (at *Attempt) Cancel(reason string) {
	at.waitForStart()
	at.node.sendCancel(reason, false)
}

// waitForStart blocks until the handler has been called, the agent has rejected the job or the
// agent has exited.
func (at *Attempt) waitForStart() {
	select {
	case <-at.handlerStarted:
	case <-at.node.jobRejectedCh:
	case <-at.agentDone:
	}
}

// Drop revokes the attempt, as if the cluster had given the job to another agent. The handler's
// context is cancelled with the cause [agent.ErrDropped].
func (at *Attempt) Drop() {
	at.waitForStart()
	at.node.halt()
	at.node.sendCancel("", true)
}

// LoseLease disconnects the agent from the cluster, so that the agent cannot renew its lease. The
// handler's context is cancelled with the cause [agent.ErrLeaseLost] when 80% of Job.Lease has
// passed since the last heartbeat.
func (at *Attempt) LoseLease() {
	at.waitForStart()
	at.node.halt()
	at.node.partition()
}

// Stop calls [agent.Agent.Close]. The handler's context is cancelled with the cause
// [agent.ErrStopped], and the handler has 10 seconds to return.
func (at *Attempt) Stop() {
	at.waitForStart()
	at.node.halt()
	_ = at.agent.Close()
}

// Wait blocks until the handler has returned and the agent has finished reporting. It then returns
// the outcome. You may call Wait more than once.
//
// If you called LoseLease, Wait lets the agent reconnect after the handler has returned. If the
// agent rejected the job, Wait fails the test.
func (at *Attempt) Wait() Outcome {
	at.t.Helper()
	select {
	case <-at.node.resultReady:
	case <-at.node.haltedCh:
	case <-at.node.jobRejectedCh:
		at.t.Fatalf("agenttest: the agent rejected the job: %s", at.node.getRejectReason())
	case <-at.agentDone:
	}

	// The slot is free once the handler has returned.
	select {
	case at.handlerSlot <- struct{}{}:
		<-at.handlerSlot
	case <-at.agentDone:
	}
	if at.node.isCall {
		select {
		case <-at.node.resultReady: // keep the agent running until it has sent the reply
		case <-at.agentDone:
		}
	}

	// Let the agent reconnect and then drain it, so that it delivers its remaining messages before it exits.
	select {
	case <-at.node.allowConnections():
		at.requestDrain()
	case <-at.agentDone:
	}
	<-at.agentDone
	at.node.close()
	return at.node.outcome()
}

// toDispatch converts j to a dispatch message and applies the defaults.
func (j *Job) toDispatch() (*wire.Dispatch, error) {
	defaultAttempts := job.DefaultMaxAttempts
	if j.OrderingKey != "" {
		defaultAttempts = job.DefaultOrderedAttempts
	}

	dispatch := &wire.Dispatch{
		Job:               cmp.Or(j.ID, 1),
		Fence:             cmp.Or(j.Fence, 1),
		Type:              cmp.Or(j.Type, "test"),
		Queue:             cmp.Or(j.Queue, job.DefaultQueue),
		Attempt:           cmp.Or(j.Attempt, 1),
		MaxAttempts:       cmp.Or(j.MaxAttempts, defaultAttempts),
		SnoozeCount:       j.Snoozed,
		Checkpoint:        j.LastCheckpoint,
		Priority:          j.Priority,
		PayloadBytes:      j.PayloadBytes,
		CreatedUnixMillis: int64(job.TimeOf(time.Now())),
		TimeoutMillis:     int64(job.DurationOf(j.Timeout)),
		Metadata:          j.Metadata,
		Tags:              j.Tags,
		Resources:         job.ResourcesOf(j.Resources).Map(),
		Secrets:           j.Secrets,
		Parent:            j.Parent,
		CorrelationID:     j.CorrelationID,
		Traceparent:       j.Traceparent,
		Schedule:          j.Schedule,
		Batch:             j.Batch,
		CallbackOfBatch:   j.CallbackOf,
	}

	if j.CodeChanged {
		dispatch.Build = "earlier"
	}
	if failed := j.FailureOf; failed != nil {
		cause := cmp.Or(failed.Error, new(job.Failure))
		dispatch.FailureOf = &wire.FailedJob{
			ID:           failed.ID,
			State:        failed.State.String(),
			ErrorKind:    cause.Kind,
			ErrorMessage: cause.Message,
		}
	}
	if !j.Tick.IsZero() {
		dispatch.PlannedTickMillis = int64(job.TimeOf(j.Tick))
	}

	switch payload := j.Payload.(type) {
	case nil:
	case job.JSON:
		dispatch.Payload = payload
	case json.RawMessage:
		dispatch.Payload = job.JSON(payload)
	case []byte:
		dispatch.PayloadBytes = payload
	default:
		text, err := jsonvalue.Encode(payload)
		if err != nil {
			return nil, err
		}
		dispatch.Payload = text
	}
	return dispatch, nil
}
