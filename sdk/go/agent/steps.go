package agent

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

// ErrNoSignal is returned by [WaitForTimeout] if no signal arrives in time. Both [WaitFor] and
// WaitForTimeout also return it if someone resumes the waiting job manually, without sending a
// signal.
var ErrNoSignal = errors.New("no signal was received")

// maxInProcessSleep is the longest duration for which Sleep simply blocks. For a longer duration,
// Sleep suspends the job.
const maxInProcessSleep = time.Second

// stepState tracks the durable steps of an attempt. The zero value is ready to use.
type stepState struct {
	stepsFromEarlierAttempts []wire.CompletedStep // from the dispatch message

	mu            sync.Mutex // guards the fields below
	resultsByName map[string]job.JSON
	// ackChansByStepName holds a channel for each step that is awaiting its acknowledgement.
	ackChansByStepName map[string]chan *wire.StepAck
	// These fields generate a unique step name for each call to Sleep or WaitFor. In the name
	// "sleep after download 2", "sleep after download" is the label, and 2 means the second call
	// with that label.
	//
	// lastStepName is the name of the handler's most recent step ("download" in the example).
	// waitCountsByLabel counts the calls so far for each label.
	lastStepName      string
	waitCountsByLabel map[string]int
	// suspendErr is set once Sleep or WaitFor has suspended the job.
	suspendErr *suspendError
}

// suspendError is the error that Sleep and WaitFor return to suspend a job.
type suspendError struct {
	wait    wire.StepWait
	timeout time.Duration // zero means no timeout
}

func (s *suspendError) Error() string {
	if s.wait.Signal != "" {
		return "the job is waiting for the signal " + s.wait.Signal
	}
	return "the job is sleeping for " + s.timeout.String()
}

// attemptContext is a handler's context. It lets Step, Sleep and WaitFor find the attempt.
type attemptContext struct {
	context.Context //nolint:containedctx // this type implements context.Context
	attempt         *attempt
}

type attemptContextKey struct{}

// Value implements context.Context.
func (c *attemptContext) Value(key any) any {
	if key == (attemptContextKey{}) {
		return c.attempt
	}
	return c.Context.Value(key)
}

// attemptFromContext returns the attempt that ctx belongs to. It returns nil for calls, local
// schedules and contexts that did not come from an agent.
func attemptFromContext(ctx context.Context) *attempt {
	at, _ := ctx.Value(attemptContextKey{}).(*attempt)
	return at
}

// Step runs fn as a durable step of a job. It calls fn, waits for the cluster to record the result,
// and returns the result. In later attempts, on any agent, Step returns the recorded result without
// calling fn. If an agent crashes, the job therefore resumes after its last completed step.
//
// The name identifies the step and must be unique within the job. If you call Step in a loop,
// include an index in the name. The result is encoded with encoding/json. The results of all steps
// of a job can total at most 256 KiB. Step returns a [Permanent] error if the name is invalid, the
// result is too large, or the result cannot be encoded.
//
// If fn returns an error, Step returns that error and records nothing, so the next attempt calls fn
// again. The next attempt also calls fn again if the agent crashes before the result is recorded.
// Make the side effects of fn idempotent. For example, use the job ID and the step name as an
// idempotency key.
//
// The context must be derived from the handler's context. Several goroutines may run steps
// concurrently. In the handler of a call, Step just calls fn. In the job of a local schedule, Step
// returns a permanent error.
func Step[T any](ctx context.Context, name string, fn func(ctx context.Context) (T, error)) (T, error) {
	var out T
	at := attemptFromContext(ctx)
	if at == nil {
		if ctx.Value(localAttemptContextKey{}) != nil {
			return out, Permanent(errors.New("agent: jobs of local schedules do not support Step; use Checkpoint"))
		}
		return fn(ctx)
	}
	if problem := model.ValidateStepName(name); problem != "" {
		return out, Permanent(errors.New("agent: the step name " + problem))
	}
	result, done, err := at.steps.enterStep(name)
	if err != nil {
		return out, err
	}
	if done {
		if len(result) == 0 { // on a JSON connection, a recorded null result arrives as an empty value
			return out, nil
		}
		if err := json.Unmarshal(result, &out); err != nil {
			return out, Permanent(fmt.Errorf("agent: the recorded result of step %s does not match the step's return type: %w", name, err))
		}
		return out, nil
	}
	if out, err = fn(ctx); err != nil {
		return out, err
	}
	if result, err = json.Marshal(out); err != nil {
		return out, Permanent(fmt.Errorf("agent: encode the result of step %s: %w", name, err))
	}
	// Check the size and depth limits before sending the result. If a step result exceeds a limit,
	// the node disconnects the agent.
	if len(result) > job.MaxStepsSize {
		return out, Permanent(fmt.Errorf("agent: the result of step %s is %d bytes, but the limit is %d; store it elsewhere and return a reference", name, len(result), job.MaxStepsSize))
	}
	if !result.Valid() || result.Depth() > job.MaxJSONDepth {
		return out, Permanent(fmt.Errorf("agent: the result of step %s must be valid UTF-8 and nested at most %d levels deep", name, job.MaxJSONDepth))
	}
	return out, at.saveStep(ctx, name, result)
}

// Sleep suspends the job for the duration d without occupying a slot. A job can sleep for years.
//
// The first time the handler reaches Sleep, Sleep returns an error that the handler must return.
// This ends the attempt without counting as a failure. When the duration has passed, a new attempt
// runs the handler from the beginning. Completed steps are skipped (see [Step]), and this time
// Sleep returns nil:
//
//	if err := agent.Sleep(ctx, 24*time.Hour); err != nil {
//		return nil, err
//	}
//
// Every attempt must call Step and Sleep in the same order. The agent recognizes a sleep from an
// earlier attempt by its position, such as "the second sleep after the step named download".
//
// If d is one second or less, Sleep does not suspend the job. It simply blocks until d has passed
// or ctx is cancelled. Sleep also blocks in the handler of a call and in the job of a local
// schedule.
func Sleep(ctx context.Context, d time.Duration) error {
	at := attemptFromContext(ctx)
	if at == nil || d <= maxInProcessSleep {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	_, err := at.steps.resultOrSuspend("sleep", "", d)
	return err
}

// WaitFor suspends the job until it receives the named signal, and returns the signal's payload.
// Clients send signals with POST /v1/jobs/{id}/signals/{name}. If the signal arrived before the
// handler called WaitFor, the job resumes immediately. Each signal is delivered only once, to the
// first WaitFor call that waits for that signal name.
//
// Like [Sleep], WaitFor suspends the job by returning an error that the handler must return. You
// cannot use WaitFor in the handler of a call or in the job of a local schedule.
func WaitFor(ctx context.Context, signal string) (job.JSON, error) {
	return WaitForTimeout(ctx, signal, 0)
}

// WaitForTimeout is like [WaitFor], but returns [ErrNoSignal] if no signal arrives within d. If d
// is zero, it waits indefinitely.
func WaitForTimeout(ctx context.Context, signal string, d time.Duration) (job.JSON, error) {
	at := attemptFromContext(ctx)
	if at == nil {
		return nil, errors.New("agent: WaitFor requires the context of a job's handler; calls and local schedules cannot wait for signals")
	}
	if problem := job.ValidateName(signal); problem != "" {
		return nil, Permanent(errors.New("agent: the signal name " + problem))
	}
	payload, err := at.steps.resultOrSuspend("signal "+signal, signal, d)
	if err == nil && payload == nil {
		err = ErrNoSignal
	}
	return payload, err
}

// indexEarlierSteps builds resultsByName on first use. The caller holds s.mu.
func (s *stepState) indexEarlierSteps() {
	if s.resultsByName != nil {
		return
	}
	s.resultsByName, s.waitCountsByLabel = make(map[string]job.JSON, len(s.stepsFromEarlierAttempts)), make(map[string]int)
	for _, d := range s.stepsFromEarlierAttempts {
		s.resultsByName[d.Name] = d.Result
	}
}

// enterStep records that the handler has reached the named step. If the step has already completed,
// enterStep returns the recorded result.
//
// If the handler ignored the suspension error from an earlier Sleep or WaitFor, enterStep returns
// that error again instead of letting the step run.
func (s *stepState) enterStep(name string) (result job.JSON, ended bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.indexEarlierSteps()
	if s.suspendErr != nil {
		return nil, false, s.suspendErr
	}
	s.lastStepName = name
	result, ended = s.resultsByName[name]
	return result, ended, nil
}

// resultOrSuspend implements Sleep and WaitFor. If this sleep or wait has already finished,
// resultOrSuspend returns the result that the cluster recorded for it. Otherwise, it suspends the
// job and returns the error that ends the attempt.
func (s *stepState) resultOrSuspend(label, signal string, d time.Duration) (job.JSON, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.indexEarlierSteps()
	if s.suspendErr != nil {
		return nil, s.suspendErr
	}
	if signal == "" && s.lastStepName != "" {
		label += " after " + s.lastStepName
	}
	s.waitCountsByLabel[label]++
	name := waitStepName(label, s.waitCountsByLabel[label])
	if result, ended := s.resultsByName[name]; ended {
		return result, nil
	}
	s.suspendErr = &suspendError{wait: wire.StepWait{Step: name, Signal: signal}, timeout: d}
	return nil, s.suspendErr
}

// waitStepName returns the step name for the nth call to Sleep or WaitFor that has the given label.
// A name that is too long is truncated, and a hash of the full name is appended to keep it unique.
func waitStepName(label string, n int) string {
	name := fmt.Sprintf("%s %d", label, n)
	if len(name) <= job.MaxNameBytes {
		return name
	}
	const digest = 16
	sum := sha256.Sum256([]byte(name))
	return strings.ToValidUTF8(name[:job.MaxNameBytes-digest-1], "") + " " + hex.EncodeToString(sum[:digest/2])
}

// saveStep sends a step's result to the cluster, and resends it until it is acknowledged.
func (at *attempt) saveStep(ctx context.Context, name string, result job.JSON) error {
	s := &at.steps
	acks := make(chan *wire.StepAck, 1)
	retry := time.NewTicker(ackResendInterval)
	defer retry.Stop()
	for {
		s.mu.Lock()
		if s.ackChansByStepName == nil {
			s.ackChansByStepName = make(map[string]chan *wire.StepAck)
		}
		s.ackChansByStepName[name] = acks // register the channel before every send, because a concurrent step with the same name may have overwritten the map entry
		s.mu.Unlock()
		at.queueUnlessAbandoned(wire.Message{Step: &wire.Step{Job: at.id(), Fence: at.fence(), Name: name, Result: result}})
		select {
		case ack := <-acks:
			if ack.RejectionReason != "" {
				return Permanent(fmt.Errorf("agent: step %s was not recorded: %s", name, ack.RejectionReason))
			}
			s.mu.Lock()
			s.resultsByName[name] = result
			s.mu.Unlock()
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-at.ctx.Done():
			return context.Cause(at.ctx)
		case <-retry.C:
		}
	}
}

// handleAck delivers an acknowledgement to the saveStep call that is waiting for it.
func (s *stepState) handleAck(ack *wire.StepAck) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if acks := s.ackChansByStepName[ack.Name]; acks != nil {
		select {
		case acks <- ack:
		default: // an acknowledgement is already pending
		}
		delete(s.ackChansByStepName, ack.Name)
	}
}

// pendingSuspension returns the error with which the job was suspended, or nil.
func (s *stepState) pendingSuspension() *suspendError {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.suspendErr
}
