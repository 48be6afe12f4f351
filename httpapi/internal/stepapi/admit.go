package stepapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/runapi"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/traceparent"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// maxAdmittedBytes limits a page after the defaults of its job types have been applied.
const maxAdmittedBytes = 2 << 20

// admitPage admits as many of a page's children as fit into one command and one work budget.
func (s *Session) admitPage(ctx context.Context, by access.Principal, parent *model.Job, page *wire.StepChildren) (children []command.Child, _ error) {
	if page.Count == 0 {
		return children, nil
	}
	work, size := budget.New(ctx, admission.MaxRequestCost), 0
	for i, raw := range jsonscan.Elements(jsonscan.Trim(page.Jobs)) {
		if i >= min(wire.MaxChildrenPerPage, page.Count-page.Offset) || size > maxAdmittedBytes {
			break
		}
		child, err := s.admitChild(ctx, by, work, parent, page.Kind, raw)
		if err == nil && child.Job != nil && page.Kind != job.StepDetach {
			err = checkAwaitable(&child.Job.Spec)
		}
		if ctx.Err() != nil || work.Err() != nil && i > 0 {
			return children, ctx.Err()
		}
		if err != nil {
			return nil, s.childError(ctx, page.Offset+i, err)
		}
		children = append(children, child)
		size += child.Msgsize()
	}
	return children, nil
}

// childError adds a child's position to its rejection.
func (s *Session) childError(ctx context.Context, index int, err error) error {
	cause, ok := errors.AsType[*job.Error](err)
	if !ok {
		return err
	}
	e := *cause
	e.Message = fmt.Sprintf("child %d: %s", index, e.Message)
	if e.Code == access.CodeDenied {
		s.RecordDenial(ctx, new(*s.client), e.Code)
		return e.WithHint("an agent submits children as its own identity; %s", e.Advice())
	}
	return &e
}

func (s *Session) admitChild(ctx context.Context, by access.Principal, work *budget.Budget, parent *model.Job, kind job.StepKind, raw []byte) (c command.Child, _ error) {
	sub, err := submission.Decode(rest.FieldPath{}, raw)
	if err != nil {
		var run struct{ Workflow string }
		if json.Unmarshal(raw, &run) == nil && run.Workflow != "" {
			c.Run, err = s.admitRun(ctx, by, work, parent, raw)
		}
		return c, err
	}
	t := sub.Template()
	// A detached job has no parent, so a lookup by an inherited ID would mistake it for the job that started it.
	if kind != job.StepDetach {
		t.CorrelationID = cmp.Or(t.CorrelationID, parent.CorrelationID)
	}
	if t.OmittedFields&model.FieldPriority != 0 {
		t.Priority = parent.Priority // the field stays omitted, so a default of the job type overrides it
	}
	submit, rejection := s.Admitter.WithBudget(work).AdmitJob(by, s.namespace, &t, s.Machine.Now())
	if rejection != nil {
		return c, submission.RejectionError(rest.FieldPath{}, rejection)
	}
	submit.Spec.Traceparent = cmp.Or(t.Traceparent, s.Tracer.ChildTraceparent(parent))
	if t.IdempotencyKey != "" {
		submit.BodyHash = sub.IdempotencyHash()
	}
	if t.Batch != 0 {
		submit.CallerAttempt = &command.AttemptRef{Job: parent.ID, Fence: parent.Fence}
	}
	return command.Child{Job: submit}, nil
}

func (s *Session) admitRun(ctx context.Context, by access.Principal, work *budget.Budget, parent *model.Job, body rest.RawJSON) (*model.RunSpec, error) {
	var run model.RunSpec
	fields := rest.Fields{
		rest.NameField("workflow", &run.Workflow),
		rest.IntField("version", &run.Version, 1, job.HighestWorkflowVersion),
		rest.RawJSONField("input", &run.Input),
		rest.StringField("traceparent", &run.Traceparent),
	}
	if err := body.Decode(fields); err != nil {
		return nil, err
	}
	if err := by.Check(access.Submit, access.Target{Namespace: s.namespace, Workflow: run.Workflow}); err != nil {
		return nil, err
	}
	spec, err := s.Definitions.NewRunSpecWithin(ctx, s.namespace, run.Workflow, run.Version, run.Input, work)
	if err != nil {
		return nil, runapi.InputError(rest.FieldPath{}, err)
	}
	if err := s.checkNotStaleRollout(ctx, parent, spec); err != nil {
		return nil, err
	}
	spec.Traceparent = s.Tracer.ChildTraceparent(parent)
	if traceparent.Parse(run.Traceparent).IsValid() {
		spec.Traceparent = run.Traceparent
	}
	return spec, nil
}

// checkNotStaleRollout rejects a rollout whose parent or root job predates the last restore or recovery. A restore
// terminates the runs that can start a rollout, but cannot inspect a handler's code.
func (s *Session) checkNotStaleRollout(ctx context.Context, parent *model.Job, run *model.RunSpec) error {
	root := parent.ID
	if parent.Parent != nil {
		root = parent.Parent.Root
	}
	if uint64(root) > s.Machine.Settings().RestoreIndex {
		return nil
	}
	mayRollOut, err := s.Definitions.MayRollOut(ctx, model.KeyOf(s.namespace, run.Workflow), run.Version)
	if err != nil || !mayRollOut {
		return err
	}
	return job.Errorf(job.Invalid, "invalid_child", "job %d is from before a restore or recovery, so the rollout in workflow %s could replace a newer release", root, run.Workflow).
		WithHint("submit a new job")
}

// checkAwaitable rejects the options with which a child could be merged into another job, or could wait
// for its own parent.
func checkAwaitable(s *model.Spec) error {
	var field string
	switch {
	case s.Unique != nil:
		field = "unique"
	case s.Debounce != nil:
		field = "debounce"
	case s.Collect != nil:
		field = "collect"
	case s.IdempotencyKey != "":
		field = "idempotency_key"
	case s.DependsOn != nil:
		field = "depends_on"
	case s.Batch != 0:
		field = "batch"
	default:
		return nil
	}
	return job.Errorf(job.Invalid, "invalid_child", "%s has the option %s, which only a detached job can have", s.Type, field).
		WithHint("remove the option, because a step already creates each child once, or start the job with detach")
}
