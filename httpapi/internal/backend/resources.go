package backend

import (
	"context"
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// Find calls read. If the resource is missing, it may have just been created through another node, so Find
// catches up with the leader and calls read again.
func Find[Row any](b *Backend, x *rest.Exchange, id job.ID, read func(context.Context, job.ID) (*Row, error)) (*Row, error) {
	if row, err := read(x.Context(), id); err == nil || job.KindOf(err) != job.NotFound {
		return row, err
	}
	if err := b.CatchUpOnce(x); err != nil {
		return nil, err
	}
	return read(x.Context(), id)
}

// FindBatch returns a batch in the request's namespace.
func (b *Backend) FindBatch(x *rest.Exchange, id job.ID) (*model.Batch, error) {
	batch, err := Find(b, x, id, b.Machine.Batch)
	if err == nil && batch.Namespace != x.Namespace {
		return nil, job.ErrBatchNotFound
	}
	return batch, err
}

// FindRun returns a workflow run in the request's namespace.
func (b *Backend) FindRun(x *rest.Exchange, id job.ID) (*model.Run, error) {
	run, err := Find(b, x, id, b.Machine.WorkflowRun)
	if err == nil && run.Namespace != x.Namespace {
		return nil, fsm.ErrNoRun(id)
	}
	return run, err
}

// Commit is like ProposeChecked, for a request with one command and a handler that needs no result. If
// the route can create the resource in the path, Commit selects the response's status.
func (b *Backend) Commit(x *rest.Exchange, c command.Command, rejection error) error {
	res, err := b.ProposeChecked(x, 0, c, rejection)
	if err == nil {
		locateCreated(x, &res)
	}
	return err
}

// locateCreated makes the response report a newly created resource, if the route can create one and the
// command did.
func locateCreated(x *rest.Exchange, res *command.Result) {
	if x.Route.Created != "" && !res.Existing {
		x.Locate(x.Request.URL.EscapedPath(), false)
	}
}

// Change commits a command for the resource in the path, and returns what its get handler then returns.
func Change[View any](b *Backend, x *rest.Exchange, c command.Command, get func(*rest.Exchange) (*View, error)) (*View, error) {
	if err := b.Commit(x, c, nil); err != nil {
		return nil, err
	}
	return get(x)
}

// Put adapts the PUT handler of a resource whose GET handler is get. See rest.Put.
func Put[Spec, View any](
	b *Backend, get func(*rest.Exchange) (*View, error), put func(*rest.Exchange, rest.Body[Spec]) (*View, error),
) rest.Handler {
	return rest.InOut(func(x *rest.Exchange, body rest.Body[Spec]) (*View, error) {
		return rest.Put(x, body.RawJSON, Latest(b, get), put)
	})
}

// Latest returns a function that catches up with the leader and then calls get.
func Latest[View any](b *Backend, get func(*rest.Exchange) (*View, error)) func(*rest.Exchange) (*View, error) {
	return func(x *rest.Exchange) (*View, error) {
		if err := b.CatchUpOnce(x); err != nil {
			return nil, err
		}
		return get(x)
	}
}

// maxUpdateTries limits the tries of an update that conflicts with concurrent changes.
const maxUpdateTries = 10

// Update commits a command that build derives from the current state of the resource in the path. The
// command must carry the revision that build has read. If the resource changes in between, Update tries again.
func (b *Backend) Update(x *rest.Exchange, build func() (command.Command, error)) error {
	if err := b.CatchUpOnce(x); err != nil {
		return err
	}

	for try := range uint32(maxUpdateTries) { // each try is a part of the request, and has its own recorded result
		cmd, err := build()
		// Check the client's precondition here instead of inferring it from a rejected command. A
		// command can be rejected while the precondition still holds: a tick can overtake the edit of a
		// schedule without changing the schedule's revision.
		if rev := x.Route.Revision(x); rev != 0 && !x.Precondition.Holds(rev) {
			err = job.Errorf(job.Conflict, "revision_conflict", "%s has been modified and is now at revision %d", x.Name, rev).
				WithHint("fetch it again and reapply your change")
		}

		res, err := b.ProposeChecked(x, try, cmd, err)
		if err == nil {
			locateCreated(x, &res)
			return nil
		}

		overtaken := res.Err != nil && (rest.IsRevisionConflict(err) || errors.Is(err, job.ErrScheduleNotFound))
		if !overtaken {
			return err
		}
		if err := b.Machine.WaitApplied(x.Context(), res.Index); err != nil {
			return err
		}
	}
	return job.Errorf(job.Conflict, "revision_conflict", "cannot update %s because of repeated conflicts with concurrent changes", x.Name).
		WithHint("retry the request")
}

// ScheduleTarget returns the job or workflow that a schedule starts, for a permission check.
func (b *Backend) ScheduleTarget(namespace string, s *model.ScheduleSpec) access.Target {
	return access.ScheduleTarget(namespace, s, b.Machine.TypeDefaults(namespace, s.Template.Type))
}
