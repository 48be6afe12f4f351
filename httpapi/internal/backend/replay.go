package backend

import (
	"context"
	"net/http"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

// ProposeChecked is ProposeCommand for a handler that checks a request against the current state
// before proposing it. Pass the result of those checks as rejection, and never return it directly:
// a resent request can fail the checks because the state has changed since its first try, often as
// a result of that try.
//
// If rejection is nil, ProposeChecked proposes c as the given part of the request. Otherwise it
// ignores c and returns the recorded result of that part. If there is no such result, it returns
// rejection and a zero Result.
func (b *Backend) ProposeChecked(response *rest.Response, r *http.Request, part uint32, c command.Command, rejection error) (command.Result, error) {
	if rejection == nil {
		item, err := response.NewCommandItem(r, c)
		if err != nil {
			return command.Result{}, err
		}
		item.RequestPart = part
		return b.ProposeItemAndAwaitApply(r.Context(), response, item)
	}
	res, found, err := b.RecordedResult(response, r, part)
	switch {
	case err != nil:
		return res, err
	case !found:
		return res, rejection
	}
	return b.awaitResult(r.Context(), response, &res)
}

// RecordedResult returns the result that the cluster has stored for a part of the request under the
// request's ID, and reports whether there is one. A request without an ID has none, and neither has
// a request whose body has not been read.
//
// RecordedResult returns an error if the ID belongs to a different request, or if this node cannot
// catch up with the leader. In the second case, an earlier try may have taken effect, so the
// handler must return this error instead of rejecting the request.
func (b *Backend) RecordedResult(response *rest.Response, r *http.Request, part uint32) (_ command.Result, found bool, _ error) {
	if r.ContentLength != 0 && !response.BodyFullyRead {
		return command.Result{}, false, nil
	}
	request, err := response.RequestIDAndDigest(r)
	if err != nil {
		return command.Result{}, false, err
	}
	return b.recordedResult(r.Context(), response, request, part)
}

func (b *Backend) recordedResult(ctx context.Context, r *rest.Response, request *command.Request, part uint32) (command.Result, bool, error) {
	if request == nil {
		return command.Result{}, false, nil
	}
	if err := b.CatchUpOnce(ctx, r); err != nil {
		return command.Result{}, false, err
	}
	res, found, err := b.machine.RecordedRequestResult(request, part)
	r.Committed = r.Committed || found && res.Err == nil
	return res, found, err
}

// replayItems returns the recorded results of items, or rejection if any item has none.
func (b *Backend) replayItems(ctx context.Context, r *rest.Response, items []command.Item, rejection error) ([]command.Result, error) {
	results := make([]command.Result, len(items))
	for i := range items {
		res, found, err := b.recordedResult(ctx, r, items[i].Request, items[i].RequestPart)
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

// JobAlreadySubmitted reports whether a job has the given idempotency key, which may be "". A
// submission may have become invalid by the time it is repeated. If its key is in use, callers
// propose it anyway, so that the client receives the existing job.
func (b *Backend) JobAlreadySubmitted(response *rest.Response, r *http.Request, key string) bool {
	return key != "" && b.hasIdempotencyKey(r.Context(), response, response.NamespacedKey(key))
}

// RunAlreadyStarted is JobAlreadySubmitted for the idempotency key of a workflow run.
func (b *Backend) RunAlreadyStarted(response *rest.Response, r *http.Request, key string) bool {
	return key != "" && b.hasIdempotencyKey(r.Context(), response, record.RunIdempotencyKey(response.Namespace, key))
}

func (b *Backend) hasIdempotencyKey(ctx context.Context, r *rest.Response, key model.Key) bool {
	if b.CatchUpOnce(ctx, r) != nil {
		return false
	}
	found, err := b.machine.HasIdempotencyKey(ctx, key)
	return found && err == nil
}

// CatchUpOnce calls CatchUpWithLeader, unless it has already done so successfully for this request.
func (b *Backend) CatchUpOnce(ctx context.Context, r *rest.Response) error {
	if r.CaughtUpWithLeader {
		return nil
	}
	err := b.CatchUpWithLeader(ctx)
	r.CaughtUpWithLeader = err == nil
	return err
}
