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

// ErrNoSignal means that none came in the time that WaitForTimeout has given, or that somebody has run
// the job without waiting for it any longer.
var ErrNoSignal = errors.New("the signal did not come")

// maxInProcessSleep is the longest that Sleep keeps the slot for.
const maxInProcessSleep = time.Second

// stepState are those of an attempt. The zero value has none.
type stepState struct {
	stepsFromEarlierAttempts []wire.CompletedStep // what came with the dispatch

	mu            sync.Mutex // guards the fields below
	resultsByName map[string]job.JSON
	// ackChansByStepName are awaited by those who have a step recorded.
	ackChansByStepName map[string]chan *wire.StepAck
	// lastStepName is the step that the handler called last. waitCountsByLabel numbers the sleeps
	// and signal waits that share a label.
	lastStepName      string
	waitCountsByLabel map[string]int
	// suspendErr is set when the handler is to return: the job waits.
	suspendErr *suspendError
}

// suspendError is the error with which a handler returns whose job waits.
type suspendError struct {
	wait    wire.StepWait
	timeout time.Duration // zero is without an end
}

func (s *suspendError) Error() string {
	if s.wait.Signal != "" {
		return "the job waits for the signal " + s.wait.Signal
	}
	return "the job sleeps for " + s.timeout.String()
}

// attemptContext is the context of a handler, by which Step finds its attempt.
type attemptContext struct {
	context.Context //nolint:containedctx // it is one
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

// attemptFromContext is the one that a handler's context belongs to, nil in a test or a call.
func attemptFromContext(ctx context.Context) *attempt {
	at, _ := ctx.Value(attemptContextKey{}).(*attempt)
	return at
}

// Step does a part of a job once. It calls fn and returns what that returned, when the cluster has
// recorded it; every later attempt, on whatever agent, gets the same without calling fn. So a job
// whose agent dies goes on behind its last step.
//
// A step is known by its name, which no other of the job may have: add a number in a loop. What it
// returns is encoded by encoding/json; all steps of a job return 256 KiB at most. An error is not
// recorded: returned by the handler it fails the attempt, and the next one calls fn again. So it
// does when the agent dies while fn works, or before its result is recorded; whatever fn does
// elsewhere should be able to happen twice there, such as by a key made of the job's id and the
// name of the step.
//
// ctx must come from the handler's. Steps may be done by several goroutines.
func Step[T any](ctx context.Context, name string, fn func(ctx context.Context) (T, error)) (T, error) {
	var out T
	at := attemptFromContext(ctx)
	if at == nil {
		if ctx.Value(localAttemptContextKey{}) != nil {
			return out, Permanent(errors.New("agent: the job of a local schedule has no steps; use Checkpoint"))
		}
		return fn(ctx)
	}
	if problem := model.ValidateStepName(name); problem != "" {
		return out, Permanent(errors.New("agent: the name of a step " + problem))
	}
	result, done, err := at.steps.enterStep(name)
	if err != nil {
		return out, err
	}
	if done {
		if len(result) == 0 { // the JSON format decodes null as absent
			return out, nil
		}
		if err := json.Unmarshal(result, &out); err != nil {
			return out, Permanent(fmt.Errorf("agent: the result of step %s is of another type: %w", name, err))
		}
		return out, nil
	}
	if out, err = fn(ctx); err != nil {
		return out, err
	}
	if result, err = json.Marshal(out); err != nil {
		return out, Permanent(fmt.Errorf("agent: encode the result of step %s: %w", name, err))
	}
	// A node disconnects an agent that sends a result beyond these limits.
	if len(result) > job.MaxStepsSize {
		return out, Permanent(fmt.Errorf("agent: the result of step %s has %d bytes, and the limit is %d; store it elsewhere and return a reference", name, len(result), job.MaxStepsSize))
	}
	if !result.Valid() || result.Depth() > job.MaxJSONDepth {
		return out, Permanent(fmt.Errorf("agent: the result of step %s must be valid UTF-8 and nested at most %d levels deep", name, job.MaxJSONDepth))
	}
	return out, at.saveStep(ctx, name, result)
}

// Sleep has the job wait without an agent. It returns an error with which the handler must return,
// too: that ends the attempt, frees the slot, and is no failure. The job goes on in a new attempt
// after d, in which steps are skipped that are done, and Sleep returns nil. A job may sleep for
// years; what takes a second at most is slept in the agent.
//
// A sleep is known by the step before it, and by its number behind that.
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

// WaitFor has the job wait without an agent until it gets a signal, and returns what was sent with
// it (POST /v1/jobs/{id}/signals/{name}). One that came before is taken at once. Each signal is
// returned once, to the first that waits for its name. Errors are as with Sleep.
func WaitFor(ctx context.Context, signal string) (job.JSON, error) {
	return WaitForTimeout(ctx, signal, 0)
}

// WaitForTimeout is WaitFor that returns ErrNoSignal when none has come after d. Zero waits for ever.
func WaitForTimeout(ctx context.Context, signal string, d time.Duration) (job.JSON, error) {
	at := attemptFromContext(ctx)
	if at == nil {
		return nil, errors.New("agent: only the handler of a job can wait for a signal")
	}
	if problem := job.ValidateName(signal); problem != "" {
		return nil, Permanent(errors.New("agent: the name of a signal " + problem))
	}
	payload, err := at.steps.resultOrSuspend("signal "+signal, signal, d)
	if err == nil && payload == nil {
		err = ErrNoSignal
	}
	return payload, err
}

// indexEarlierSteps takes what earlier attempts have done; s.mu is held.
func (s *stepState) indexEarlierSteps() {
	if s.resultsByName != nil {
		return
	}
	s.resultsByName, s.waitCountsByLabel = make(map[string]job.JSON, len(s.stepsFromEarlierAttempts)), make(map[string]int)
	for _, d := range s.stepsFromEarlierAttempts {
		s.resultsByName[d.Name] = d.Result
	}
}

// enterStep returns the result of a step that is done. The error is that of a handler that should have
// returned.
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

// resultOrSuspend returns what a wait has given that is over, and else the error that ends the attempt.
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

// waitStepName is the name of the step in which a job waits. One that is too long ends with a digest:
// another wait must never have the same.
func waitStepName(label string, n int) string {
	name := fmt.Sprintf("%s %d", label, n)
	if len(name) <= job.MaxNameBytes {
		return name
	}
	const digest = 16
	sum := sha256.Sum256([]byte(name))
	return strings.ToValidUTF8(name[:job.MaxNameBytes-digest-1], "") + " " + hex.EncodeToString(sum[:digest/2])
}

// saveStep has a result recorded.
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
		s.ackChansByStepName[name] = acks // also after a step of the same name has taken its place
		s.mu.Unlock()
		at.sendQueue.queueControl(wire.Message{Step: &wire.Step{Job: at.id(), Fence: at.fence(), Name: name, Result: result}})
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

// handleAck takes the answer to a step.
func (s *stepState) handleAck(ack *wire.StepAck) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if acks := s.ackChansByStepName[ack.Name]; acks != nil {
		select {
		case acks <- ack:
		default: // it has one
		}
		delete(s.ackChansByStepName, ack.Name)
	}
}

// pendingSuspension is why the handler had to return, nil when it had not.
func (s *stepState) pendingSuspension() *suspendError {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.suspendErr
}
