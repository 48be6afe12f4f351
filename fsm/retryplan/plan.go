package retryplan

import (
	"cmp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// Source reads stored rows. Each method returns nil if the row does not exist. The Source is responsible
// for read errors, which invalidate the plan.
type Source interface {
	SchemaVersion() int
	Job(id job.ID) *model.Job
	Run(id job.ID) *model.Run
	Step(j *model.Job, name string) *job.Step
	Child(parent job.ID, step string, index int) *job.Child
}

// Options selects the kind of retry. The zero value is a plain retry, which repeats no completed work.
// At most one field may be set.
type Options struct {
	// From names a step that runs again, with all steps that began after it had ended.
	From string
	// Only names a failed step that continues, although later steps may have reacted to it. They are kept.
	Only string
	// UseRecorded keeps the recorded input of existing steps, even if the handler now passes other input.
	UseRecorded bool
}

// Step returns the step that o names, or "".
func (o Options) Step() string { return cmp.Or(o.From, o.Only) }

// Plan describes a retry.
type Plan struct {
	// Jobs holds the requested job, followed by those of its ancestors that have given up. Only the last one is
	// retried directly. Its handler resumes the others when it reaches their steps.
	Jobs []*JobPlan
	// Alone is set if that last job has a parent that no longer waits for it, and so keeps the recorded failure.
	Alone bool
	// ResumesCancelledSaga is set if the retry continues the undecided saga of a descendant that a client has cancelled.
	ResumesCancelledSaga bool
}

// NeedsParent reports whether the finished job j can be retried only together with its parent.
func NeedsParent(src Source, j *model.Job) bool {
	return j.Parent != nil && (src.SchemaVersion() < gate.ChildRetries || src.Job(j.Parent.Job).HasGivenUp())
}

// IsAwaited reports whether a parent would wait for the new outcome of the finished job j.
func IsAwaited(src Source, j *model.Job) bool {
	if j.Parent == nil || NeedsParent(src, j) || src.Job(j.Parent.Job).AwaitingStep(j.Parent) == nil {
		return false
	}
	record := src.Child(j.Parent.Job, j.Parent.Step, j.Parent.Index)
	return record != nil && record.ID == j.ID // a retry of the parent may have put another child in its place
}

// Build plans a retry of the finished job j. The error is a *Refusal or a *job.Error.
func Build(src Source, j *model.Job, opts Options) (*Plan, error) {
	if err := checkOptions(src, j, opts); err != nil {
		return nil, err
	}

	requested := planJob(src, j, opts, true)
	plan := &Plan{Jobs: []*JobPlan{requested}}
	child := j
	for NeedsParent(src, child) {
		parent := src.Job(child.Parent.Job)
		if !canResume(src, parent, child) {
			return nil, fact.ParentNotResumable.Reject(child.ID, child.Parent.Job)
		}

		// Retry the ancestor at the step that waits for the child. Its later steps run again only if the
		// operator asked for From.
		inherited := Options{Only: child.Parent.Step}
		if opts.From != "" {
			inherited = Options{From: child.Parent.Step}
		}
		jobPlan := planJob(src, parent, inherited, false)
		if opts.UseRecorded && len(jobPlan.Reactions) > 0 {
			// Later steps of the ancestor have reacted to the failure, and UseRecorded does not say whether to
			// keep or repeat them.
			return nil, refuseHandled(parent.ID, child.Parent.Step)
		}

		plan.Jobs = append(plan.Jobs, jobPlan)
		child = parent
	}
	plan.Alone = child.Parent != nil && !IsAwaited(src, child)

	for _, jobPlan := range plan.Jobs {
		if refusal := cmp.Or(checkSagas(jobPlan), checkOnly(jobPlan)); refusal != nil {
			return nil, refusal
		}
	}

	c := checker{src: src, budget: maxCheckedChildren}
	cause := c.failedStep(requested)
	hasDivergedChild := cause != nil && cause.Children != nil && cause.Error.Kind == job.DivergedKind
	if opts.UseRecorded && hasDivergedChild {
		return nil, fact.ChildDiverged.Reject(j.ID, cause.Children.Child)
	}
	if refusal := c.check(requested); refusal != nil {
		return nil, refusal
	}

	c.budget = maxCheckedChildren
	plan.ResumesCancelledSaga = src.SchemaVersion() >= gate.SagaOutcomes && c.resumesCancelledSaga(requested)
	return plan, nil
}

// checkOptions rejects options that conflict, or that name a step to which they cannot apply.
func checkOptions(src Source, j *model.Job, opts Options) error {
	step := src.Step(j, opts.Step())
	switch {
	case opts.From != "" && opts.Only != "":
		return fact.RetryFromAndOnly.Reject()
	case opts.Step() != "" && step == nil && !isUnfinished(j, opts.Step()) && model.RolledBackStep(j.Sagas(), opts.Step()) == nil:
		return fact.UnknownStep.Reject(j.ID, opts.Step())
	case opts.Only != "" && step != nil && step.Error == nil:
		return fact.StepCompleted.Reject(opts.Only, j.ID)
	}
	return nil
}

// Resume plans a plain retry of one job, without checking whether it can help.
func Resume(src Source, j *model.Job) *JobPlan { return planJob(src, j, Options{}, false) }

func isUnfinished(j *model.Job, step string) bool {
	_, isWait := model.FindWait(j.Steps, step)
	return isWait || j.Steps.ChildStep(step) != nil
}

// canResume reports whether a retry of parent, which may be nil, could use a new outcome of child.
func canResume(src Source, parent, child *model.Job) bool {
	if parent == nil || !parent.State.Terminal() || parent.State == job.Completed {
		return false
	}

	ref := child.Parent
	if record := src.Child(ref.Job, ref.Step, ref.Index); record == nil || record.ID != child.ID {
		return false
	}

	step := src.Step(parent, ref.Step)
	hasFailed := step != nil && step.Error != nil
	return hasFailed || isUnfinished(parent, ref.Step)
}
