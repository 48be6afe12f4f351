package agenttest

import (
	"bytes"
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
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// Job is what the handler is given. The zero value is a first attempt of job 1, without
// a payload.
type Job struct {
	ID job.ID // zero means 1
	// Fence zero means 1.
	Fence job.Fence
	// Type zero means "test".
	Type string
	// Queue zero means "default".
	Queue string
	// Payload is encoded with encoding/json; a json.RawMessage or a job.JSON is given as
	// it is. PayloadBytes are raw bytes. At most one is set.
	Payload      any
	PayloadBytes []byte
	// LastCheckpoint is the checkpoint of an earlier attempt.
	LastCheckpoint []byte
	// Attempt zero means 1, MaxAttempts zero means 5.
	Attempt, MaxAttempts int
	// Snoozed is how many attempts before this one were put off.
	Snoozed  int
	Priority int
	// Timeout bounds the attempt; zero means no limit.
	Timeout time.Duration
	// Lease is that of the session; zero means 15 s. LoseLease takes four fifths of it.
	Lease         time.Duration
	Metadata      map[string]string
	Tags          []string
	CorrelationID string
	Traceparent   string
	// Schedule and Tick are those of a job that a schedule has made.
	Schedule string
	Tick     time.Time
	// Batch is that of the job, CallbackOf the one whose end has made it.
	Batch, CallbackOf job.ID
	// IsCall has the handler answer a call instead of executing a job: nothing of it is
	// recorded, and what it sends is in Outcome.Parts. Of the fields above only Type, the
	// payload, Timeout and Traceparent count then.
	IsCall bool
}

// Outcome is what a cluster would record of the attempt.
type Outcome struct {
	// State is "completed", "failed", "timed_out", "cancelled" or "snoozed". It is "" when
	// the agent reported nothing, because the attempt was not its own any more or the agent
	// was stopped: the cluster would count the attempt as lost.
	State string
	// Result is what the handler returned, when it is JSON; ResultBytes when it is raw
	// bytes. Result decodes it.
	Result      job.JSON
	ResultBytes []byte
	// Failure says why the attempt did not end well; nil when it did.
	Failure *Failure
	// Snooze is for how long a snoozed job is put off.
	Snooze time.Duration
	// Logs are the lines of the job's log, in their order.
	Logs []job.LogLine
	// Progress are the reports that were sent: of those that come within 100 ms of each
	// other only the latest, and none that waits for its time when the handler returns.
	// Their At is zero.
	Progress []job.Progress
	// Steps are the names of the steps that the handler has done.
	Steps []string
	// Checkpoint is what the handler has stored last.
	Checkpoint []byte
	// Parts are what the handler has sent to its caller before it answered.
	Parts []Part
}

// Part is a part of the answer to a call: JSON or raw bytes.
type Part struct {
	Data  job.JSON
	Bytes []byte
}

// Failure is why an attempt did not end well.
type Failure struct {
	// Kind is that of an *agent.Error, or "error", "panic", "timeout", "cancelled",
	// "bad_payload", "bad_result", "result_too_large".
	Kind, Message string
	// Stack is that of a panic.
	Stack    string
	ExitCode *int
	// Permanent means that there is no further attempt; RetryAfter is the delay that the
	// handler asked for, zero when it didn't.
	Permanent  bool
	RetryAfter time.Duration
}

// Result decodes what the handler returned, as client.Result does: as R, []byte takes raw
// bytes (or the JSON as it came), and no result decodes to the zero R. It returns an error
// when the attempt has not completed.
func Result[R any](o Outcome) (R, error) {
	var r R
	if o.State != "completed" {
		if o.Failure != nil {
			return r, errors.New("the attempt is " + o.State + ": " + o.Failure.Message)
		}
		return r, errors.New("the attempt has reported nothing; the cluster would count it as lost")
	}
	if raw, ok := any(&r).(*[]byte); ok {
		if *raw = o.ResultBytes; *raw == nil {
			*raw = o.Result
		}
		return r, nil
	}
	if len(o.Result) == 0 {
		if len(o.ResultBytes) > 0 {
			return r, errors.New("the result is raw bytes; decode it into []byte")
		}
		return r, nil
	}
	if err := json.Unmarshal(o.Result, &r); err != nil {
		return r, fmt.Errorf("decode the result: %w", err)
	}
	return r, nil
}

// Run executes an attempt of the job with fn, and returns what is recorded of it.
func Run[In, Out any](t testing.TB, fn func(context.Context, *agent.Job[In]) (Out, error), j Job) Outcome {
	t.Helper()
	return Start(t, fn, j).Wait()
}

// Attempt is an attempt that an agent executes. Its methods may be called by several
// goroutines.
type Attempt struct {
	t     testing.TB
	agent *agent.Agent
	node  *fakeNode
	// handlerStarted is closed when the handler is called, and handlerReturned when it returns.
	handlerStarted, handlerReturned chan struct{}
	startedOnce, returnedOnce       sync.Once
	// requestDrain cancels the context of the agent's Run. agentDone is closed when Run returns.
	requestDrain context.CancelFunc
	agentDone    chan struct{}
}

// Start gives the job to fn and returns. The attempt has ended when the test has, at the
// latest.
func Start[In, Out any](t testing.TB, fn func(context.Context, *agent.Job[In]) (Out, error), j Job) *Attempt {
	t.Helper()
	j.Type = cmp.Or(j.Type, "test")
	return StartAgent(t, agent.Config{}, func(a *agent.Agent) { agent.Handle(a, j.Type, fn) }, j)
}

// StartAgent is Start for what register gives to the agent: handlers, of which one has
// the job's type, and middleware. Of cfg the addresses and the HTTP client are not used;
// a Log that is nil discards.
func StartAgent(t testing.TB, cfg agent.Config, register func(*agent.Agent), j Job) *Attempt {
	t.Helper()
	d, err := j.toDispatch()
	if err != nil {
		t.Fatalf("agenttest: encode the payload: %v", err)
	}
	at := &Attempt{
		t: t, node: newFakeNode(d, j.IsCall, cmp.Or(j.Lease, 15*time.Second)),
		handlerStarted: make(chan struct{}), handlerReturned: make(chan struct{}), agentDone: make(chan struct{}),
	}
	cfg.Addrs = []string{"http://agenttest"}
	cfg.ID = cmp.Or(cfg.ID, "agenttest")
	cfg.HTTP = &http.Client{Transport: at.node}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if at.agent, err = agent.New(cfg); err != nil {
		t.Fatalf("agenttest: %v", err)
	}
	at.agent.Use(at.trackHandler)
	register(at.agent)
	ctx, cancel := context.WithCancel(t.Context())
	at.requestDrain = cancel
	go func() {
		defer close(at.agentDone)
		if err := at.agent.Run(ctx); err != nil && ctx.Err() == nil {
			t.Errorf("agenttest: %v", err)
		}
	}()
	t.Cleanup(func() {
		cancel()
		_ = at.agent.Close()
		<-at.agentDone
		at.node.close()
	})
	return at
}

// trackHandler is the outermost middleware.
func (at *Attempt) trackHandler(next agent.HandlerFunc) agent.HandlerFunc {
	return func(ctx context.Context, j *agent.RawJob) (any, error) {
		at.startedOnce.Do(func() { close(at.handlerStarted) })
		defer at.returnedOnce.Do(func() { close(at.handlerReturned) })
		return next(ctx, j)
	}
}

// Started is closed when the handler has been called.
func (at *Attempt) Started() <-chan struct{} { return at.handlerStarted }

// Cancel asks for the job to be cancelled, or hangs up on a call: the handler's context ends
// with agent.ErrCancelled. The reason may be empty. Like Drop, LoseLease and Stop it waits until
// the handler has been called.
func (at *Attempt) Cancel(reason string) {
	at.waitForStart()
	at.node.sendCancel(reason, false)
}

// waitForStart waits until the handler has been called, or will never be.
func (at *Attempt) waitForStart() {
	select {
	case <-at.handlerStarted:
	case <-at.node.jobRejectedCh:
	case <-at.agentDone:
	}
}

// Drop tells the agent that the job belongs to it no longer: the context ends with
// agent.ErrDropped.
func (at *Attempt) Drop() {
	at.waitForStart()
	at.node.sendCancel("", true)
}

// LoseLease cuts the agent off from the cluster. Four fifths of Job.Lease later, without
// Wait being called, the context ends with agent.ErrLeaseLost.
func (at *Attempt) LoseLease() {
	at.waitForStart()
	at.node.partition()
}

// Stop ends the agent as a second Ctrl-C would: the context ends with agent.ErrStopped,
// and the handler has 10 s to return.
func (at *Attempt) Stop() {
	at.waitForStart()
	_ = at.agent.Close()
}

// Wait waits until the handler has returned and the agent has told all that it tells,
// and returns that. An agent that LoseLease has cut off is connected again for it, once the
// handler has returned. Wait may be called more than once.
func (at *Attempt) Wait() Outcome {
	at.t.Helper()
	select {
	case <-at.handlerReturned:
	case <-at.node.jobRejectedCh:
		at.t.Fatalf("agenttest: the agent refuses the job: %s", at.node.getRejectReason())
	case <-at.agentDone:
	}
	if at.node.isCall {
		select {
		case <-at.node.resultReady: // or the agent would leave before it has sent the answer
		case <-at.agentDone:
		}
	}
	select {
	case <-at.node.allowConnections():
		at.requestDrain()
	case <-at.agentDone:
	}
	<-at.agentDone
	at.node.close()
	return at.node.outcome()
}

// toDispatch is the job as a node gives it to an agent.
func (j *Job) toDispatch() (*wire.Dispatch, error) {
	d := &wire.Dispatch{
		Job: cmp.Or(j.ID, 1), Fence: cmp.Or(j.Fence, 1), Type: cmp.Or(j.Type, "test"),
		Queue: cmp.Or(j.Queue, job.DefaultQueue), Attempt: cmp.Or(j.Attempt, 1), MaxAttempts: cmp.Or(j.MaxAttempts, 5),
		SnoozeCount: j.Snoozed, Checkpoint: j.LastCheckpoint, Priority: j.Priority, PayloadBytes: j.PayloadBytes, CreatedUnixMillis: int64(job.TimeOf(time.Now())),
		TimeoutMillis: int64(job.DurationOf(j.Timeout)), Metadata: j.Metadata, Tags: j.Tags,
		CorrelationID: j.CorrelationID, Traceparent: j.Traceparent, Schedule: j.Schedule, Batch: j.Batch, CallbackOfBatch: j.CallbackOf,
	}
	if !j.Tick.IsZero() {
		d.PlannedTickMillis = int64(job.TimeOf(j.Tick))
	}
	switch p := j.Payload.(type) {
	case nil:
	case job.JSON:
		d.Payload = p
	case json.RawMessage:
		d.Payload = job.JSON(p)
	default:
		var b bytes.Buffer
		enc := json.NewEncoder(&b)
		enc.SetEscapeHTML(false)
		if err := enc.Encode(p); err != nil {
			return nil, err
		}
		d.Payload = bytes.TrimSuffix(b.Bytes(), []byte("\n"))
	}
	return d, nil
}
