package watchapi

import (
	"cmp"
	"context"
	"crypto/subtle"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/internal/shared/tokenid"
)

// errInvalidToken gives no reason, because the client may have lost the right to learn anything about the job or run.
var errInvalidToken = job.Errorf(job.Unauthorized, "invalid_watch_token", "the watch token is invalid, has expired or was revoked").
	WithHint("create another one with POST /v1/watch-tokens")

// authorize checks a watch token, returns its row and sets x.Namespace. The returned context ends with
// the request, or when the token stops working. Every error other than errInvalidToken is temporary.
func (h *Handler) authorize(x *rest.Exchange, secret string) (context.Context, *model.WatchToken, error) {
	if !token.HasKind(secret, token.KindWatch) {
		return nil, nil, errInvalidToken
	}
	if x.Stale { // this node may have missed the token's creation or revocation
		return nil, nil, job.ErrNotLeader
	}
	if err := h.CatchUpOnce(x); err != nil {
		return nil, nil, err
	}

	id, hash := token.Hash(secret)
	// Subscribe before looking the token up. Otherwise, a revocation between the two would be missed.
	revoked := h.Machine.WatchTokenChanged(id)
	grant, err := h.findToken(x.Context(), hash)
	if err != nil {
		return nil, nil, err
	}
	if err := h.checkIssuer(x.Context(), grant); err != nil {
		return nil, nil, conceal(err)
	}

	// A watch token that derives from a token in the token file works only while that token is still in the file.
	var fileTokenRemoved <-chan struct{}
	if len(grant.FileProof) > 0 {
		fileToken := h.FileTokens.FindByProof(secret, grant.FileProof)
		if fileToken == nil {
			return nil, nil, errInvalidToken
		}
		fileTokenRemoved = fileToken.RevocationCtx.Done()
	}

	x.Namespace = grant.Namespace
	ctx, cancel := context.WithCancelCause(x.Context())
	go func() { cancel(h.awaitInvalid(ctx, grant, revoked, fileTokenRemoved)) }()
	return ctx, grant, nil
}

// findToken returns the token with the given hash, unless it has expired or predates a restore.
func (h *Handler) findToken(ctx context.Context, hash []byte) (*model.WatchToken, error) {
	t, err := h.Machine.Query().WatchToken(ctx, tokenid.Of(hash))
	switch {
	case err != nil:
		return nil, err
	case t == nil || subtle.ConstantTimeCompare(t.Hash, hash) != 1:
		return nil, errInvalidToken
	case t.ExpiresAt <= h.Machine.Now() || t.RestoreIndex != h.Machine.Settings().RestoreIndex:
		return nil, errInvalidToken
	}
	return t, nil
}

// awaitInvalid blocks until grant stops working, a check fails or ctx ends, and returns the reason. It checks
// the issuer's access again whenever roles or tokens change, and whenever the watched job or run does.
func (h *Handler) awaitInvalid(ctx context.Context, grant *model.WatchToken, revoked, fileTokenRemoved <-chan struct{}) error {
	subject := h.NewWatcher(cmp.Or(grant.Job, grant.Run)) // a job can be deleted, or moved out of the issuer's queues
	defer subject.Close()
	expired := time.After(grant.ExpiresAt.Sub(h.Machine.Now()).Duration())

	for {
		accessChanged := h.Machine.AccessChanged()
		if err := h.checkIssuer(ctx, grant); err != nil {
			return conceal(err)
		}

		select {
		case <-accessChanged:
		case <-subject.WakeCh:
		case <-revoked:
			revoked = h.Machine.WatchTokenChanged(tokenid.Of(grant.Hash))
			if _, err := h.findToken(ctx, grant.Hash); err != nil {
				return err
			}
		case <-fileTokenRemoved:
			return errInvalidToken
		case <-expired:
			return errInvalidToken
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// checkIssuer returns an error unless the token's parent is valid, its job or run exists in its namespace,
// and the issuer's current roles cover that job or run. Every role with the Submit permission also has View.
func (h *Handler) checkIssuer(ctx context.Context, grant *model.WatchToken) error {
	if h.parentRevoked(grant) {
		return errInvalidToken
	}
	issuer := access.Resolve(h.Machine, grant.CreatedBy)
	if grant.Run != 0 {
		return h.checkRun(ctx, issuer, grant.Namespace, grant.Run)
	}

	j, err := h.Machine.Job(ctx, grant.Job)
	switch {
	case err != nil:
		return err
	case j.Namespace != grant.Namespace:
		return job.ErrJobNotFound
	case issuer.Can(access.Submit, access.TargetOfJob(j)):
		return nil
	case j.RunStep != nil && h.checkRun(ctx, issuer, j.Namespace, j.RunStep.Run) == nil:
		return nil // a client that may view a run may view its jobs
	}
	return issuer.DeniedFor(access.Submit, "job "+grant.Job.String())
}

// parentRevoked reports whether the token that created t is gone. It does not check whether that parent
// has expired, because t expires no later than its parent.
func (h *Handler) parentRevoked(t *model.WatchToken) bool {
	if t.Parent == "" {
		return false
	}

	// It is not enough that a token with the parent's ID exists. An agent chooses the ID of its key, so it could
	// enroll with the ID of a revoked token. The identity must therefore match too.
	parent := h.Machine.Token(t.Parent)
	return parent == nil || parent.Identity != t.CreatedBy
}

func (h *Handler) checkRun(ctx context.Context, issuer access.Principal, namespace string, id job.ID) error {
	run, err := h.Machine.WorkflowRun(ctx, id)
	switch {
	case err != nil:
		return err
	case run.Namespace != namespace:
		return fsm.ErrNoRun(id)
	case !issuer.Can(access.Submit, access.Target{Namespace: namespace, Workflow: run.Workflow}):
		return issuer.DeniedFor(access.Submit, "run "+id.String())
	}
	return nil
}

// conceal replaces a rejection by checkIssuer with errInvalidToken.
func conceal(err error) error {
	if kind := job.KindOf(err); kind == job.NotFound || kind == job.Forbidden {
		return errInvalidToken
	}
	return err
}
