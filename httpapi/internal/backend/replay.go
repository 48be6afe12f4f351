package backend

import (
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

// ProposeChecked is like Propose, for a handler that first checks the request against the
// current state. If the checks fail, pass their error as the rejection argument. Do not return that
// error to the client directly, because the request may be a retry whose first try succeeded. For
// example, the first try may have created a resource that the checks now report as a duplicate.
//
// If rejection is nil, ProposeChecked proposes c as the given part of the request. Otherwise it
// ignores c and returns the result that an earlier try recorded for that part. If there is no such
// result, it returns rejection and a zero Result.
func (b *Backend) ProposeChecked(x *rest.Exchange, part uint32, c command.Command, rejection error) (command.Result, error) {
	if rejection == nil {
		request, err := x.RequestIDAndDigest()
		if err != nil {
			return command.Result{}, err
		}
		return b.ProposeItem(x.Context(), x, command.Item{Request: request, RequestPart: part, Command: c})
	}

	res, found, err := b.RecordedResult(x, part)
	switch {
	case err != nil:
		return res, err
	case !found:
		return res, rejection
	}
	return b.awaitResult(x.Context(), x, &res)
}

// RecordedResult looks up the stored result of an earlier try of this request, by request ID and
// part number. It finds nothing if the request has no ID, or if the request's body has not been
// read yet.
//
// It returns an error in two cases:
//   - The ID belongs to a different request.
//   - This node cannot catch up with the leader. An earlier try may then have taken effect, so the
//     handler must return this error instead of rejecting the request.
func (b *Backend) RecordedResult(x *rest.Exchange, part uint32) (_ command.Result, found bool, _ error) {
	if x.Request.ContentLength != 0 && !x.BodyFullyRead {
		return command.Result{}, false, nil
	}
	request, err := x.RequestIDAndDigest()
	if err != nil {
		return command.Result{}, false, err
	}
	return b.recordedResult(x, request, part)
}

func (b *Backend) recordedResult(
	x *rest.Exchange, request *command.IdempotentRequest, part uint32,
) (command.Result, bool, error) {
	if request == nil {
		return command.Result{}, false, nil
	}
	if err := b.CatchUpOnce(x); err != nil {
		return command.Result{}, false, err
	}

	res, found, err := b.Machine.RecordedRequestResult(request, part)
	x.Committed = x.Committed || found && res.Err == nil
	return res, found, err
}

// replayItems returns the results that were recorded when the items were first applied. If any item
// has no recorded result, it returns the error that the caller passed in.
func (b *Backend) replayItems(x *rest.Exchange, items []command.Item, rejection error) ([]command.Result, error) {
	results := make([]command.Result, len(items))
	for i := range items {
		res, found, err := b.recordedResult(x, items[i].Request, items[i].RequestPart)
		if err != nil {
			return nil, err
		}
		if !found {
			return nil, rejection
		}
		results[i] = res
	}
	return results, nil
}

// JobAlreadySubmitted reports whether a job with the given idempotency key exists. It returns false
// for an empty key.
//
// A submission that was valid the first time can fail validation when the client retries it. If the
// job already exists, callers propose the submission anyway, so that the client receives that job.
// After an error, the job may exist, so callers must return the error instead of their rejection.
func (b *Backend) JobAlreadySubmitted(x *rest.Exchange, key string) (bool, error) {
	if key == "" {
		return false, nil
	}
	return b.hasIdempotencyKey(x, x.NamespacedKey(key))
}

// RunAlreadyStarted reports whether a workflow run with the given idempotency key exists. Callers
// use it in the same way as JobAlreadySubmitted.
func (b *Backend) RunAlreadyStarted(x *rest.Exchange, key string) (bool, error) {
	if key == "" {
		return false, nil
	}
	return b.hasIdempotencyKey(x, record.RunIdempotencyKey(x.Namespace, key))
}

func (b *Backend) hasIdempotencyKey(x *rest.Exchange, key model.Key) (bool, error) {
	if err := b.CatchUpOnce(x); err != nil {
		return false, err
	}
	return b.Machine.HasIdempotencyKey(x.Context(), key)
}

// CatchUpOnce calls CatchUpWithLeader, unless this request has already caught up or is a stale read.
func (b *Backend) CatchUpOnce(x *rest.Exchange) error {
	if x.CaughtUpWithLeader || x.Stale {
		return nil
	}
	err := b.CatchUpWithLeader(x.Context())
	x.CaughtUpWithLeader = err == nil
	return err
}
