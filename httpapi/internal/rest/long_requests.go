package rest

import (
	"cmp"
	"context"
	"net/http"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/overload/connlimit"
	"github.com/orrery-io/orrery/internal/wording"
)

// maxWatchersPerToken limits the streams that one watch token has on a node.
const maxWatchersPerToken = 16

var errTooManyWatchers = job.Errorf(job.Overloaded, "too_many_watchers",
	"this watch token already has %d streams on this node", maxWatchersPerToken)

var errCallRevoked = job.Errorf(job.Unknown, job.ErrOutcomeUnknown.Code,
	"the call was cancelled, because your token was revoked or your roles changed; its handlers may have run")

// CheckNotRevoked returns an error if the client's token was revoked, or its roles changed, after
// the request was authenticated. Call it after any wait whose length the client controls.
func (x *Exchange) CheckNotRevoked() error {
	grant := x.TokenGrant
	if grant == nil {
		return nil
	}
	if grant.RevocationCtx.Err() != nil {
		return context.Cause(grant.RevocationCtx)
	}
	if grant.Recheck != nil {
		return grant.Recheck()
	}
	return nil
}

// checkMaySendData calls CheckNotRevoked before a read's response is sent. If the node catches up during
// the request, it can apply both the token's revocation and later writes, which the client must not see.
// The response to a write is always sent, because the client needs its outcome.
func (x *Exchange) checkMaySendData(status int) error {
	isRead := x.Route != nil && (x.Route.Method == http.MethodGet || x.Route.Permission == access.View)
	if isRead && status < http.StatusBadRequest {
		return x.CheckNotRevoked()
	}
	return nil
}

// RegisterLongRequest admits a request that waits or streams. The returned
// context is cancelled when the request ends, the Server closes or the client's token is revoked. The
// caller must call stop.
func (x *Exchange) RegisterLongRequest() (ctx context.Context, stop func(), err error) {
	ctx, _, stop, err = x.register(x.CheckNotRevoked)
	return ctx, stop, err
}

// RegisterCall is like RegisterLongRequest, for a call to agents. Use end(cause) to cancel the
// context early.
func (x *Exchange) RegisterCall() (_ context.Context, end context.CancelCauseFunc, stop func(), _ error) {
	return x.register(func() error { return errCallRevoked })
}

// register implements RegisterLongRequest and RegisterCall. If the token is revoked, revokedCause supplies the context's cause.
func (x *Exchange) register(revokedCause func() error) (_ context.Context, end context.CancelCauseFunc, stop func(), _ error) {
	server := x.server
	namespace := cmp.Or(x.Namespace, x.StreamNamespace)
	if err := x.admitLongRequest(namespace); err != nil {
		return nil, nil, nil, err
	}

	ctx, end := context.WithCancelCause(x.Context())
	if server.Closed() { // AfterFunc runs in its own goroutine, so it would cancel ctx only after a delay
		end(job.ErrClosed)
	}
	stopCloseWatch := context.AfterFunc(server.open, func() { end(job.ErrClosed) })
	stopRevokeWatch := func() bool { return true }
	if x.TokenGrant != nil {
		stopRevokeWatch = context.AfterFunc(x.TokenGrant.RevocationCtx, func() { end(revokedCause()) })
	}

	stop = func() {
		stopCloseWatch()
		stopRevokeWatch()
		end(nil)

		server.mu.Lock()
		defer server.mu.Unlock()
		x.countLongRequest(namespace, -1)
	}
	return ctx, end, stop, nil
}

// OpenStreams returns the number of streams, calls and waiting requests that the request's namespace
// has on this node.
func (x *Exchange) OpenStreams() int64 {
	x.server.mu.Lock()
	defer x.server.mu.Unlock()
	return x.server.longRequests[requestGroup{namespace: x.Namespace}]
}

// admitLongRequest counts a valid request, unless the namespace's quota or the node's limit has been reached.
func (x *Exchange) admitLongRequest(namespace string) error {
	if err := cmp.Or(x.Query.Err(), x.CheckNotRevoked()); err != nil {
		return err
	}

	server := x.server
	isLowOnMemory := x.HeapNearLimit()
	var quota int64
	if server.Quotas != nil {
		quota = server.Quotas(namespace).Streams
	}
	isWatcher := x.WatchToken != ""
	nodeLimit := server.MemoryBudget.MaxStreams
	if isWatcher {
		nodeLimit = server.MemoryBudget.MaxWatchers
	}

	server.mu.Lock()
	defer server.mu.Unlock()
	inNamespace := server.longRequests[requestGroup{watchers: isWatcher, namespace: namespace}]
	onNode := server.longRequests[requestGroup{watchers: isWatcher, wholeNode: true}]
	switch {
	case isWatcher && server.longRequests[requestGroup{token: x.WatchToken}] >= maxWatchersPerToken:
		return errTooManyWatchers
	case quota > 0 && inNamespace >= quota:
		return wording.Error(fact.QuotaExceeded.Reject(job.QuotaStreams, namespace, inNamespace, quota))
	case isLowOnMemory, nodeLimit > 0 && onNode >= int64(nodeLimit):
		return ErrTooManyStreams
	case isWatcher && !connlimit.MarkGuest(x.Request):
		// MarkGuest changes the connection's status, so it comes last. The connection of a watcher that
		// an earlier case rejects must remain evictable.
		return ErrTooManyStreams
	}

	x.countLongRequest(namespace, +1)
	return nil
}

// requestGroup is a set of long requests that share a limit. Watchers are counted separately, so that
// an application's users cannot displace its own requests.
type requestGroup struct {
	watchers, wholeNode bool
	namespace           string
	token               string
}

// countLongRequest adds delta to the count of each of the request's groups. The caller holds Server.mu.
func (x *Exchange) countLongRequest(namespace string, delta int64) {
	isWatcher := x.WatchToken != ""
	groups := []requestGroup{{watchers: isWatcher, wholeNode: true}, {watchers: isWatcher, namespace: namespace}}
	if isWatcher {
		groups = append(groups, requestGroup{token: x.WatchToken})
	}

	counts := x.server.longRequests
	for _, group := range groups {
		counts[group] += delta
		if counts[group] == 0 {
			delete(counts, group)
		}
	}
}
