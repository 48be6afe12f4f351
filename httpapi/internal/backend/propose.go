package backend

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
)

// ProposeTimeout limits how long a request waits for its commands to be committed.
const ProposeTimeout = 30 * time.Second

// ProposeCommand proposes c for a request that consists of one command. It attaches the request's
// ID and digest to the command, and then calls ProposeItemAndAwaitApply. The caller must read the
// request body first, so that the digest can be computed.
func (b *Backend) ProposeCommand(response *rest.Response, r *http.Request, c command.Command) (command.Result, error) {
	return b.ProposeChecked(response, r, 0, c, nil)
}

// ProposeItemAndAwaitApply proposes one item, waits until this node has applied it, and sets the
// Orrery-Index header. If the state machine rejects the command, the error is returned together
// with a result that contains the command's log index.
func (b *Backend) ProposeItemAndAwaitApply(ctx context.Context, r *rest.Response, item command.Item) (command.Result, error) {
	results, err := b.ProposeItems(ctx, r, item)
	if err != nil {
		return command.Result{}, err
	}
	return b.awaitResult(ctx, r, &results[0])
}

// awaitResult returns the error of a rejected command. For a successful command, it waits until
// this node has applied the command. It also sets the response headers.
func (b *Backend) awaitResult(ctx context.Context, r *rest.Response, res *command.Result) (command.Result, error) {
	if res.Replayed {
		r.SetReplayedHeader()
	}
	if err := res.Error(); err != nil {
		return *res, err
	}
	if err := b.machine.WaitApplied(ctx, res.Index); err != nil {
		return *res, err
	}
	r.SetIndexHeader(res.Index)
	return *res, nil
}

// ProposeItems proposes items in the request's namespace and returns one result per item. It
// records the client's identity as the actor of each item. If the proposal takes longer
// than ProposeTimeout, ProposeItems returns job.ErrOutcomeUnknown.
func (b *Backend) ProposeItems(ctx context.Context, r *rest.Response, items ...command.Item) ([]command.Result, error) {
	credential := ""
	if r.TokenGrant != nil && r.Audit.Route != nil { // signing in and out have no route, and check their own tokens
		credential = r.TokenGrant.Credential
	}
	b.attachTraces(ctx, r, items)
	for i := range items {
		items[i].Actor, items[i].Credential, items[i].Namespace = r.Principal.Name, credential, r.Namespace
		if err := b.CheckCommandSupported(ctx, items[i].Command); err != nil {
			return nil, err
		}
	}
	if err := b.CheckRelatedJobsSize(items...); err != nil {
		return b.replayItems(ctx, r, items, err)
	}
	if !r.TryReserveBodyMemory(b.startedRunAndJobBytes(items)) {
		return nil, rest.ErrNoMemory
	}
	for i := range items {
		attachAudit(r, &items[i])
	}
	timeoutCtx, cancel := context.WithTimeout(ctx, ProposeTimeout)
	defer cancel()
	results, err := b.node.Propose(timeoutCtx, items...)
	if err != nil {
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			return nil, job.ErrOutcomeUnknown
		}
		return nil, err
	}
	for i := range results {
		r.Committed = r.Committed || results[i].Err == nil
	}
	if len(results) > 0 { // a rejected credential fails the whole request, not only some of its items
		if err := results[0].Error(); errors.Is(err, access.ErrTokenRevoked) || errors.Is(err, access.ErrRolesChanged) {
			return nil, err
		}
	}
	return results, nil
}

// CheckCommandSupported returns an error if some nodes do not support c yet. Without this check, a
// leader with an older version of Orrery would silently ignore the command's unknown fields.
func (b *Backend) CheckCommandSupported(ctx context.Context, c command.Command) error {
	supported := func() bool {
		version := b.machine.SchemaVersion()
		return version >= schema.NewestSupportedVersion || command.MinSchemaVersion(c) <= version
	}
	if supported() {
		return nil
	}
	// The schema version may be out of date, because a new version takes effect only at a flush. A
	// node that has just become ready may not have flushed yet. Flush now and check again.
	if err := b.machine.Flush(ctx); err != nil || supported() {
		return err
	}
	return command.ErrTooNew(c.Kind())
}

// CheckRelatedJobsSize enforces the related_jobs limit on a whole request. It adds up the sizes of
// the jobs that the request's submissions refer to, such as their dependencies.
func (b *Backend) CheckRelatedJobsSize(items ...command.Item) error {
	if b.machine.RelatedJobsFit(items...) {
		return nil
	}
	return job.Errorf(job.TooLarge, "too_large", "the existing jobs that this request depends on, replaces or adds payloads to exceed the limit of %d bytes in total", fsm.MaxRelatedBytes).
		WithHint("nothing was created; submit fewer jobs per request, or put the large jobs in a batch and use its callback instead of depends_on " +
			"(completed dependencies do not count toward the limit)")
}

// startedRunAndJobBytes estimates the total size of the runs and jobs that the items would create.
// It counts only the items that start a workflow or run a schedule.
//
// A request with such items can create megabytes of data even if its body is empty. The caller
// therefore charges this estimate to the memory budget for request bodies.
func (b *Backend) startedRunAndJobBytes(items []command.Item) (size int64) {
	for i := range items {
		switch c := items[i].Command.(type) {
		case *command.StartRun, *command.TriggerSchedule:
			size += int64(c.Msgsize())
		}
	}
	return size
}

// ProposeAndWriteNoContent serves a request without a body by proposing c and responding with status 204.
func (b *Backend) ProposeAndWriteNoContent(response *rest.Response, r *http.Request, c command.Command) error {
	if err := response.RequireEmptyBody(r); err != nil {
		return err
	}
	if _, err := b.ProposeCommand(response, r, c); err != nil {
		return err
	}
	response.WriteHeader(http.StatusNoContent)
	return nil
}
