package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/internal/digest"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// traceparentKey is the context key for the trace context that middleware gave to the handler.
type traceparentKey struct{}

// childStep is an invoke, map, race or detach step in progress.
type childStep[Out any] struct {
	*stepCall
	children []task.Child[Out]
	input    digest.Builder
	// settled is set if the handler receives the outcome of each child.
	settled bool
	// request is the template for each page of children, so its Jobs field stays empty. Its Offset is the
	// number of children that the cluster has created.
	request wire.StepChildren
	// optionErr describes an invalid option.
	optionErr error
}

// beginChildStep claims the step's name. If it succeeds, the caller must call finish.
func beginChildStep[Out any](
	ctx context.Context, name string, kind job.StepKind, children []task.Child[Out], options []StepOption,
) (*childStep[Out], error) {
	at := attemptFromContext(ctx)
	if at == nil {
		return nil, Permanent(errors.New("agent: child jobs and races require the context of a job's handler; calls cannot have children"))
	}

	c, err := at.steps.begin(ctx, name, kind)
	if err != nil {
		return nil, err
	}
	s := &childStep[Out]{stepCall: c, children: children, request: wire.StepChildren{Kind: kind}}
	for _, o := range options {
		s.request.TimeoutMillis = cmp.Or(o.timeoutMillis, s.request.TimeoutMillis)
		s.saga.effect = s.saga.effect.merge(o.effect)
		s.optionErr = cmp.Or(o.err, s.optionErr)
	}
	return s, nil
}

// checkOptions fails the job unless the options suit a step that returns the given type.
func (s *childStep[Out]) checkOptions(resultType reflect.Type) error {
	if err := cmp.Or(s.optionErr, s.saga.effect.check(resultType, s.saga.block)); err != nil {
		return s.failJob(invalidOptionFormat, s.name, err)
	}
	return nil
}

// run creates the children that do not exist yet, and waits for the step's outcome. It returns that outcome
// and its error, or only an error if the attempt ends first.
func (s *childStep[Out]) run() (*wire.CompletedStep, error) {
	s.request.Count = len(s.children)
	if s.kind == job.StepMap {
		s.input.AddProperty("count", strconv.Itoa(len(s.children)))
	}
	// The digest leaves out the children's options, which may differ between attempts.
	for i, child := range s.children {
		s.input.AddProperty("type", child.Name)
		if err := s.input.AddPayload(i, child.Input); err != nil {
			return nil, s.failJob("step %q: child %d cannot be encoded as JSON: %w", s.name, i, err)
		}
	}
	s.digest = s.input.String()

	s.startsWork = len(s.children) > 0
	hasTimer := slices.ContainsFunc(s.request.Waits, func(w wire.StepWait) bool { return w.Signal == "" })
	s.hasTimeout = hasTimer || s.request.TimeoutMillis > 0

	outcome, err := s.resolve(s.advance)
	isDiscarded := outcome != nil && outcome.Error != nil && outcome.Error.Kind == job.ResultDiscardedCode
	if isDiscarded && !s.settled {
		// The child has succeeded, but its result is gone. End the attempt instead of returning an ordinary
		// failure, because the handler might then compensate for work that was done.
		message := fmt.Sprintf("step %q: child %d: %s", s.name, outcome.Child, outcome.Error.Message)
		s.steps.endAttempt(failedAt(s.name, &Error{Kind: job.ResultDiscardedCode, Message: message}))
		return nil, s.steps.awaitEnd()
	}
	return outcome, err
}

// advance sends the next page, and then waits unless another page can follow immediately.
func (s *childStep[Out]) advance() {
	mustBegin := s.startsWork && s.kind != job.StepDetach && !s.saga.hasBegun
	if mustBegin && !s.beginInSaga(0) {
		return
	}

	ack := s.sendPage()
	if ack == nil {
		return
	}
	if digest.IsForeign(ack.Digest) && ack.Digest != s.digest {
		s.digest = ack.Digest // the cluster accepts further pages only with the recorded digest
		return
	}
	if err := s.checkDigest(ack.Digest); err != nil {
		s.steps.endAttempt(err)
		return
	}

	waiting := stepWaitingForChildren
	if len(s.request.Waits) > 0 {
		waiting = stepWaiting
	}
	switch {
	case ack.Created >= s.request.Count:
		s.setPhase(waiting, wakeTime(ack))
		s.wait(nil)
	case ack.Created == s.request.Offset: // a quota or a similar limit blocks the remaining children
		s.setPhase(waiting, wakeTime(ack))
		s.wait(time.After(waitPollInterval))
	default:
		s.setPhase(stepActive, time.Time{})
		s.request.Offset = max(0, ack.Created)
	}
}

// sendPage sends the next page of children and returns the response, or nil if the attempt is ending.
func (s *childStep[Out]) sendPage() *wire.StepAck {
	traceparent, _ := s.ctx.Value(traceparentKey{}).(string)
	jobs, err := encodePage(s.children, s.request.Offset, traceparent)
	if err != nil {
		s.steps.endAttempt(mistakeAt(s.name, "step %q: %w", s.name, err))
		return nil
	}

	s.steps.sentChildren.Store(true)
	request := s.request
	request.Jobs = jobs
	return s.send(wire.Step{Children: &request})
}

// decodeResult decodes a child's result by the rules of client.Result. A binary result can be stored only in
// a []byte. A JSON result is decoded, except that a []byte receives the JSON text unless it is null.
func (s *childStep[Out]) decodeResult(outcome *wire.CompletedStep, into any) error {
	raw, wantsBytes := into.(*[]byte)
	switch {
	case wantsBytes == outcome.Binary:
		if err := decodeStepResult(outcome.Result, into); err != nil {
			return s.failJob("the result of step %q %w", s.name, err)
		}
	case outcome.Binary:
		return s.failJob("step %q: the result of child job %d is raw bytes; declare it as []byte", s.name, outcome.Child)
	case string(outcome.Result) != "null":
		*raw = outcome.Result
	}
	return nil
}
