package proposer

import (
	"context"
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/obs"
)

// MethodPropose is the RPC method that forwards calls to the leader.
const MethodPropose = "cluster.propose"

// ClearAgentAssignments removes the agent assignments from items, so that the items can be proposed
// again. Config.PrepareEntry assigns agents before an entry is committed, so a failed proposal can
// leave assignments behind.
func ClearAgentAssignments(items []command.Item) {
	for i := range items {
		if c, ok := items[i].Command.(command.Assignable); ok {
			c.Unassign()
		}
	}
}

// sendCalls sends a batch of calls to the leader and returns their results.
func (f *Forwarder) sendCalls(ctx context.Context, leader string, calls []*proposeCall) (applied uint64, callResults []CallResult, err error) {
	body, err := appendCalls(nil, calls, f.cfg.Version)
	if err != nil {
		return 0, nil, err
	}
	f.requestsTotal.Inc()
	resp, err := f.cfg.Call(ctx, leader, MethodPropose, body)
	switch {
	case err == nil:
	case ctx.Err() != nil, job.KindOf(err) == job.Internal:
		return 0, nil, job.ErrOutcomeUnknown
	case len(calls) > 1 && isLeaderOutdated(err):
		return f.sendCallsIndividually(ctx, leader, calls)
	default:
		return 0, nil, err
	}
	applied, callResults, err = decodeCallResults(resp, len(calls))
	if err != nil {
		f.cfg.Log.WarnContext(ctx, "cannot decode the leader's response to forwarded calls", obs.PeerNode(leader), obs.Err(err))
		return 0, nil, job.ErrOutcomeUnknown
	}
	return applied, callResults, nil
}

// sendCallsIndividually sends each call in its own request. A leader with an older version rejects
// a whole batch if it cannot decode one of the calls. Sending the calls separately lets the
// remaining calls succeed.
func (f *Forwarder) sendCallsIndividually(ctx context.Context, leader string, calls []*proposeCall) (applied uint64, callResults []CallResult, _ error) {
	callResults = make([]CallResult, len(calls))
	for i := range calls {
		index, one, err := f.sendCalls(ctx, leader, calls[i:i+1])
		if err != nil {
			callResults[i].Err = asJobError(err)
			continue
		}
		applied, callResults[i] = max(applied, index), one[0]
	}
	return applied, callResults, nil
}

// setForwardedResult completes a forwarded call with the leader's result, unless the caller has
// abandoned the call.
func (c *proposeCall) setForwardedResult(applied uint64, r CallResult) {
	if !c.state.CompareAndSwap(callInFlight, callFinished) {
		return
	}
	switch {
	case r.Err != nil:
		c.err = r.Err
	case len(r.Results) != len(c.items):
		c.err = job.ErrOutcomeUnknown
	default:
		c.results, c.requiredAppliedIndex = r.Results, 0
		for i := range r.Results {
			c.requiredAppliedIndex = max(c.requiredAppliedIndex, r.Results[i].Index)
		}
		if c.requiredAppliedIndex == 0 {
			c.requiredAppliedIndex = applied
		}
	}
	c.done <- struct{}{}
}

// ProposeForwarded combines the calls that another node has forwarded and proposes them as a single
// call.
//
// The admit callback applies admission control to one forwarded call, and returns the items that
// may be proposed. If it rejects some items, it also returns a merge function. That function takes
// the results of the proposed items and inserts an error result for each rejected item.
func (p *Proposer) ProposeForwarded(ctx context.Context, calls [][]command.Item, admit func([]command.Item) ([]command.Item, func([]command.Result) []command.Result, error)) ([]CallResult, error) {
	callResults := make([]CallResult, len(calls))
	mergeFuncs := make([]func([]command.Result) []command.Result, len(calls))
	var items []command.Item
	for i, c := range calls {
		ClearAgentAssignments(c)
		_, err := validateAndBoundSize(c)
		if err == nil {
			calls[i], mergeFuncs[i], err = admit(c)
		}
		if err != nil {
			callResults[i].Err = asJobError(err)
			continue
		}
		items = append(items, calls[i]...)
	}
	results, err := p.Propose(ctx, items)
	if err != nil {
		return nil, err
	}
	for i, c := range calls {
		if callResults[i].Err != nil {
			continue
		}
		callResults[i].Results, results = results[:len(c):len(c)], results[len(c):]
		if mergeFuncs[i] != nil {
			callResults[i].Results = mergeFuncs[i](callResults[i].Results)
		}
	}
	return callResults, nil
}

// codeLeaderOutdated is the error code with which an older leader rejects unknown commands or
// fields.
const codeLeaderOutdated = "leader_outdated"

func isLeaderOutdated(err error) bool {
	e, ok := errors.AsType[*job.Error](err)
	return ok && e.Code == codeLeaderOutdated
}

// decodeFailureError converts an error from decodeCalls into the error for the forwarding node.
func decodeFailureError(err error) error {
	const code, hint = codeLeaderOutdated, "upgrade all nodes to the same version"
	if e, ok := errors.AsType[*command.UnknownKindError](err); ok {
		return job.Errorf(job.Unavailable, code, "the leader does not support commands of kind %d, which were written by version %q", e.Kind, e.WriterVersion).WithHint(hint)
	}
	if e, ok := errors.AsType[*unknownFieldsError](err); ok {
		return job.Errorf(job.Unavailable, code, "the leader does not support all options of this request, which was forwarded by version %q", e.version).WithHint(hint)
	}
	return job.Errorf(job.Invalid, "malformed_forward", "cannot decode the forwarded calls")
}

// asJobError converts err so that it can be sent to another node. Any error that is not a
// *job.Error becomes an internal error.
func asJobError(err error) *job.Error {
	if e, ok := errors.AsType[*job.Error](err); ok {
		return e
	}
	return job.Errorf(job.Internal, "internal", "%s", err)
}
