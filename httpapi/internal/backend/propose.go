package backend

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/gate"
)

// ProposeTimeout limits how long a request waits for its commands to be committed.
const ProposeTimeout = 30 * time.Second

// Propose proposes c for a request that consists of one command. It attaches the request's
// ID and digest to the command, and then calls ProposeItem. The caller must read the
// request body first, so that the digest can be computed.
func (b *Backend) Propose(x *rest.Exchange, c command.Command) (command.Result, error) {
	return b.ProposeChecked(x, 0, c, nil)
}

// ProposeItem proposes one item, waits until this node has applied it, and sets the
// Orrery-Index header. If the state machine rejects the command, the error is returned together
// with a result that contains the command's log index.
func (b *Backend) ProposeItem(ctx context.Context, x *rest.Exchange, item command.Item) (command.Result, error) {
	results, err := b.ProposeItems(ctx, x, item)
	if err != nil {
		return command.Result{}, err
	}
	return b.awaitResult(ctx, x, &results[0])
}

// awaitResult returns the error of a rejected command. For a successful command, it waits until
// this node has applied the command. It also sets the response headers.
func (b *Backend) awaitResult(ctx context.Context, x *rest.Exchange, res *command.Result) (command.Result, error) {
	if res.Replayed {
		x.SetReplayedHeader()
	}

	if err := res.Error(); err != nil {
		// After a revision conflict, wait for the conflicting change. The error response or the next try
		// reads it from this node.
		if rest.IsRevisionConflict(err) {
			err = cmp.Or(b.Machine.WaitApplied(ctx, res.Index), err)
		}
		return *res, err
	}

	if err := b.Machine.WaitApplied(ctx, res.Index); err != nil {
		return *res, err
	}
	x.SetIndexHeader(res.Index)
	return *res, nil
}

// ProposeItems proposes items in the request's namespace and returns one result per item. It
// records the client's identity as the actor of each item. If the proposal takes longer
// than ProposeTimeout, ProposeItems returns job.ErrOutcomeUnknown.
func (b *Backend) ProposeItems(ctx context.Context, x *rest.Exchange, items ...command.Item) ([]command.Result, error) {
	credential := ""
	if x.TokenGrant != nil && x.Route != nil { // signing in and out have no route, and check their own tokens
		credential = x.TokenGrant.Credential
	}

	b.attachTraces(ctx, x, items)
	for i := range items {
		items[i].Actor = x.Principal.Name
		items[i].Credential = credential
		items[i].Namespace = x.Namespace
		if err := b.CheckCommandSupported(ctx, items[i].Command); err != nil {
			return nil, err
		}
	}

	// If the related jobs are too large, the request may still be a retry whose first try succeeded
	// while they fit. Return the results of that try if there are any, and the error otherwise.
	if err := b.CheckRelatedJobsSize(items...); err != nil {
		return b.replayItems(x, items, err)
	}
	if !x.TryReserveBodyMemory(startedRunAndJobBytes(items)) {
		return nil, rest.ErrNoMemory
	}

	for i := range items {
		attachAudit(x, &items[i])
	}
	timeoutCtx, cancel := context.WithTimeout(ctx, ProposeTimeout)
	defer cancel()
	results, err := b.Node.Propose(timeoutCtx, items...)
	if err != nil {
		proposalTimedOut := errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil
		if proposalTimedOut {
			return nil, job.ErrOutcomeUnknown
		}
		return nil, err
	}

	// Once any item has taken effect, a later error must not report that nothing happened.
	for i := range results {
		x.Committed = x.Committed || results[i].Err == nil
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
	if b.Machine.SchemaVersion() >= schema.NewestSupportedVersion {
		return nil
	}
	return b.CheckFeatureSupported(ctx, cluster.FeatureOf(c))
}

// CheckWithoutSupported returns an error if some nodes would not store the option "without" of a job template.
func (b *Backend) CheckWithoutSupported(ctx context.Context) error {
	return b.CheckFeatureSupported(ctx, cluster.Feature{Name: `the option "without"`, Version: gate.Declarations})
}

// CheckFeatureSupported returns an error if the cluster version is too old for the feature.
func (b *Backend) CheckFeatureSupported(ctx context.Context, feature cluster.Feature) error {
	supported := func() bool { return b.Machine.SchemaVersion() >= feature.Version }
	if supported() {
		return nil
	}

	// The schema version may be out of date, because a new version takes effect only at a flush. A
	// node that has just become ready may not have flushed yet. Flush now and check again.
	if err := b.Machine.Flush(ctx); err != nil || supported() {
		return err
	}

	var members []api.Member
	if b.Members != nil {
		members, _ = b.Members(ctx) // without them, the error only lacks the time
	}
	return feature.TooNewError(ClusterVersionRisesAt(members))
}

// ClusterVersionRisesAt returns the time that the leader among members reports, or zero if there is none.
func ClusterVersionRisesAt(members []api.Member) (at job.Time) {
	for i := range members {
		at = max(at, members[i].ClusterVersionRisesAt)
	}
	return at
}

// CheckRelatedJobsSize enforces the related_jobs limit on a whole request. It adds up the sizes of
// the jobs that the request's submissions refer to, such as their dependencies.
func (b *Backend) CheckRelatedJobsSize(items ...command.Item) error {
	if b.Machine.RelatedJobsFit(items...) {
		return nil
	}
	return job.Errorf(job.TooLarge, "too_large", "the existing jobs that this request depends on, replaces or adds payloads to exceed the limit of %d bytes in total",
		fsm.MaxRelatedBytes).
		WithHint("nothing was created; submit fewer jobs per request, or put the large jobs in a batch and use its callback instead of depends_on " +
			"(completed dependencies do not count toward the limit)")
}

// startedRunAndJobBytes estimates the total size of the runs and jobs that the items would create.
// It counts only the items that start a workflow or run a schedule.
//
// A request with such items can create megabytes of data even if its body is empty. The caller
// therefore charges this estimate to the memory budget for request bodies.
func startedRunAndJobBytes(items []command.Item) (size int64) {
	for i := range items {
		switch c := items[i].Command.(type) {
		case *command.StartRun, *command.TriggerSchedule:
			size += int64(c.Msgsize())
		}
	}
	return size
}
