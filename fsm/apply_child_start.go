package fsm

import (
	"cmp"
	"hash/crc32"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// childStarter creates the children of durable steps. childTracker takes over from there.
type childStarter struct {
	*childTracker
	audit       *auditLog
	quotas      *quotaApplier
	submissions *submissionApplier
	workflows   *workflowApplier
}

func (a *childStarter) commands() []commandHandler {
	return []commandHandler{noResult(a.startChildren)}
}

// lineage is what a job passes on to its children.
type lineage struct {
	root       job.ID
	depth      int
	initiators []string
}

// lineageOf follows j's ancestry, which can pass through workflow runs.
func (a *childStarter) lineageOf(j *model.Job) lineage {
	parent, names := j.Parent, append(slices.Clone(j.Initiators), j.CreatedBy)
	for ref := j.RunStep; ref != nil; {
		run := a.runs.find(ref.Run)
		if run == nil {
			break
		}
		ref, parent, names = run.Parent, run.ParentJob, append(append(names, run.CreatedBy), run.Initiators...)
	}
	l := lineage{root: j.ID, depth: 1}
	if parent != nil {
		l.root, l.depth = parent.Root, parent.Depth+1
	}
	for _, name := range names {
		if name != "" && name != a.actor && !slices.Contains(l.initiators, name) {
			l.initiators = append(l.initiators, name)
		}
	}
	return l
}

// startChildren begins a child step unless it exists, and creates the page's children.
func (a *childStarter) startChildren(c *command.StartChildren) *job.Error {
	old, err := a.jobs.requireCallerAttempt(&command.AttemptRef{Job: c.Job, Fence: c.Fence})
	// A restore may have discarded the steps from which an older attempt computed these children.
	if err != nil || uint64(c.Fence) < a.settings.RestoreIndex || a.history.finished(old, c.Name) != nil {
		return err
	}
	j, from := new(*old).EditSteps(), a.lineageOf(old)
	if err := a.checkStep(j, c); err != nil {
		return err
	}
	if c.StepKind == job.StepDetach {
		return a.detach(c, from)
	}
	if j.Steps.ChildStep(c.Name) == nil {
		j.Steps.ChildSteps = append(j.Steps.ChildSteps, job.ChildStep{Name: c.Name, Kind: c.StepKind, State: job.ChildStepWaiting, StartedAt: a.now})
	}
	s := j.Steps.ChildStep(c.Name)
	if s.State != job.ChildStepWaiting || c.Offset != s.Children.Created {
		return nil
	}
	if err := cmp.Or(a.checkTreeLimits(j, c.Count-s.Stored, from), a.checkPage(j, s, c)); err != nil {
		return err
	}
	begins := s.Children.Count == 0
	s.Children.Count, s.Children.Digest = c.Count, c.Digest
	if begins && c.Timeout > 0 {
		s.Until = a.leaderClock.Add(c.Timeout)
	}
	a.history.finalizeHandled(j, c.Handled)
	ended := a.addPage(j, c, from)
	a.countDescendants(j, from.root, j.Ledger.Children-copyOrZero(old.Ledger).Children)
	a.jobs.store(old, j)
	if begins || ended {
		a.events.emitJob(job.JobChildrenChanged, j).Detail = c.Name
	}
	return nil
}

// checkStep rejects a command that contradicts the job's unfinished steps, or would exceed their limits.
func (a *childStarter) checkStep(j *model.Job, c *command.StartChildren) *job.Error {
	for _, child := range c.Children {
		if child.Run != nil {
			if err := a.workflows.checkExists(a.namespace, child.Run); err != nil {
				return err
			}
		}
	}
	if w, ok := findWait(j.Steps, c.Name); ok {
		return model.CheckStepKind(c.Name, w.Kind(), c.StepKind)
	}
	if s := j.Steps.ChildStep(c.Name); s != nil {
		return model.CheckChildStep(new(s.AsStep()), c.StepKind, c.Count, c.Digest)
	}
	return checkNewStep(j, c.StepKind)
}

// checkTreeLimits returns an error unless j may have n more children.
func (a *childStarter) checkTreeLimits(j *model.Job, n int, from lineage) *job.Error {
	root := copyOrZero(a.jobs.find(from.root))
	switch {
	case n <= 0:
	case from.depth > job.MaxChildDepth:
		return job.Errorf(job.TooLarge, "children_too_deep", "the children would exceed the child_depth limit of %d levels; check for endless recursion, or continue in a detached job", job.MaxChildDepth)
	case j.Ledger.Children+n > job.MaxChildren:
		return job.Errorf(job.TooLarge, "too_many_children", "the job would exceed the children limit of %d; give each child a chunk of the items", job.MaxChildren)
	case copyOrZero(root.Ledger).Descendants+n > job.MaxDescendants:
		return job.Errorf(job.TooLarge, "too_many_children", "job %d would exceed the descendants limit of %d; give each child a chunk of the items", from.root, job.MaxDescendants)
	}
	return nil
}

// checkPage rejects a child that could cancel its own parent, or whose stored result is for another input.
func (a *childStarter) checkPage(j *model.Job, s *job.ChildStep, c *command.StartChildren) *job.Error {
	for i, child := range c.Children {
		if key := displacingKey(j.Spec, child.Job); key != "" {
			return job.Errorf(job.Invalid, "invalid_child", "a child shares the concurrency key %q with its parent, and when_full would cancel one of them; use different keys", key)
		}
		if index := c.Offset + i; index < s.Stored && s.Kind == job.StepMap {
			if old := a.history.child(j.ID, s.Name, index); old.State == job.Completed && old.InputHash != inputHashOf(child) {
				return model.ErrMapInputsChanged(s.Name)
			}
		}
	}
	return nil
}

// displacingKey returns a concurrency key that parent and child share, and for which one of them does
// not wait. It returns "" if there is none, or if child is nil.
func displacingKey(parent *model.Spec, child *command.Submit) string {
	for i := 0; child != nil && i < len(child.Spec.Concurrency); i++ {
		c := child.Spec.Concurrency[i]
		if slices.ContainsFunc(parent.Concurrency, func(p job.Concurrency) bool { return p.Key == c.Key && cmp.Or(p.WhenFull, c.WhenFull) != 0 }) {
			return c.Key
		}
	}
	return ""
}

func inputHash(name string, input, binary []byte) uint32 {
	return crc32.Update(crc32.Update(crc32.ChecksumIEEE([]byte(name)), crc32.IEEETable, input), crc32.IEEETable, binary)
}

func inputHashOf(c command.Child) uint32 {
	if c.Run != nil {
		return inputHash(c.Run.Workflow, c.Run.Input, nil)
	}
	return inputHash(c.Job.Spec.Type, c.Job.Spec.Payload, c.Job.Spec.PayloadBytes)
}

// addPage adds children to their step until one is blocked, and reports whether the step has ended. After
// a retry of j, the step already has records, and keeps the children that completed.
func (a *childStarter) addPage(j *model.Job, c *command.StartChildren, from lineage) (ended bool) {
	s := j.Steps.ChildStep(c.Name)
	s.Blocked = ""
	for _, child := range c.Children {
		ref := &job.Parent{Job: j.ID, Step: s.Name, Index: s.Children.Created, Root: from.root, Depth: from.depth}
		var old *job.Child
		if ref.Index < s.Stored {
			var resumed bool
			if old, resumed = a.refreshChild(j, ref); resumed {
				s.Children.Created++
				continue
			}
		}
		if old != nil && old.State == job.Completed {
			s.Children.Created++
			if a.countChild(j, s, old) {
				return true
			}
			continue
		}
		if s.Blocked = a.blocker(j, s, old, child); s.Blocked != "" {
			return false
		}
		s.Children.Created++
		if old == nil {
			s.Stored++
			j.Ledger.Children++
		}
		a.quotas.countSubmissions(a.namespace, 1)
		a.history.putChild(j, s.Name, old, a.startChild(child, old, ref, from))
	}
	return a.endIfAllFinished(j, s)
}

// refreshChild returns the record of a child from before its parent's retry. A run may have been retried on
// its own since then, so its record is brought up to date. resumed is set if that retry is still running.
func (a *childStarter) refreshChild(j *model.Job, ref *job.Parent) (_ *job.Child, resumed bool) {
	old := a.history.child(j.ID, ref.Step, ref.Index)
	if old.Workflow == "" || old.State == job.Completed {
		return old, false
	}
	if run := a.runs.find(old.ID); run != nil {
		return a.recordOutcome(j, ref.Step, old, childOfRun(run)), old.State.Terminal() && !run.State.Ended()
	}
	return old, false
}

// blocker returns why the next child of s cannot be created now, or "". A step may always have one
// unfinished child, because waiting parents could otherwise fill a quota and never finish.
func (a *childStarter) blocker(j *model.Job, s *job.ChildStep, old *job.Child, c command.Child) string {
	isCancelling := slices.ContainsFunc(j.Ledger.Cancellations, func(x model.Cancellation) bool { return x.Step == s.Name })
	if isCancelling || old != nil && !old.State.Terminal() {
		return "the children from before the retry are still stopping"
	}
	err := a.quotas.checkStoredBytes(a.namespace, storageAcceptedWork)
	if err == nil && hasUnfinishedChildren(s) {
		err = a.checkQuotas(c)
	}
	if err != nil {
		return err.Message
	}
	return ""
}

func (a *childStarter) checkQuotas(c command.Child) *job.Error {
	if c.Run != nil {
		return a.quotas.check(a.namespace, 0, 1)
	}
	return a.quotas.check(a.namespace, 1, 0)
}

// startChild creates a child and returns its record. If old is the record of an unsuccessful job with the
// same input, that job is retried instead, so that it keeps its own steps and children.
func (a *childStarter) startChild(c command.Child, old *job.Child, ref *job.Parent, from lineage) *job.Child {
	if c.Run != nil {
		return childOfRun(a.startRun(c.Run, ref, from))
	}
	if old != nil && old.InputHash == inputHashOf(c) {
		if failed := a.jobs.find(old.ID); failed != nil && a.principalNamed(a.actor).Can(access.Submit, access.JobTarget(a.namespace, failed.Spec)) {
			return childOfJob(a.retryChild(failed, c.Job))
		}
	}
	c.Job.Parent, c.Job.Initiators = ref, from.initiators
	id, _ := a.submissions.insertJob(c.Job, 0, nil)
	return childOfJob(a.jobs.find(id))
}

// retryChild runs a job again with the options of a new submission.
func (a *childStarter) retryChild(old *model.Job, c *command.Submit) *model.Job {
	a.jobs.resolveDelays(c)
	j := a.control.resetForRetry(old)
	j.Spec = new(c.Spec)
	if !old.EverStarted() && j.RunAt > a.leaderClock {
		j.State, j.ReadyAt = job.Scheduled, j.RunAt
	}
	a.jobs.store(old, j)
	a.audit.recordRetriedJob(j)
	a.events.emitJob(job.JobRetried, j)
	return j
}

// startRun creates a run. ref is nil if it is detached.
func (a *childStarter) startRun(spec *model.RunSpec, ref *job.Parent, from lineage) *model.Run {
	run := a.runs.newRun(spec, "")
	run.ParentJob = ref
	addInitiators(run, from.initiators...)
	a.runs.store(nil, run)
	a.events.emitRun(job.RunSubmitted, run, run.Workflow)
	return run
}

// countDescendants adds n new children of j, which has not been stored yet, to the total in their root.
func (a *childStarter) countDescendants(j *model.Job, root job.ID, n int) {
	if root == j.ID {
		j.Ledger.Descendants += n
	} else if old := a.jobs.find(root); old != nil && old.Ledger != nil {
		next := new(*old).EditSteps()
		next.Ledger.Descendants += n
		a.jobs.put(old, next)
	}
}

// detach submits an independent job or run, and records its ID as the step's result.
func (a *childStarter) detach(c *command.StartChildren, from lineage) *job.Error {
	if len(c.Children) == 0 {
		return nil
	}
	var r command.Result
	child, err := c.Children[0], a.quotas.checkDetachStep()
	if err == nil && child.Job != nil {
		r.Job, err = a.submissions.checkSubmission(child.Job, 0)
	}
	switch {
	case err != nil:
		return err
	case child.Run != nil:
		r.Job = a.startRun(child.Run, nil, from).ID
	case r.Job == 0: // no job has its idempotency key
		child.Job.Initiators = from.initiators
		a.submissions.recordSubmission(child.Job, &r)
	}
	a.quotas.countSubmissions(a.namespace, 1)
	old := a.jobs.find(c.Job) // a submission that depends on the job has changed its row
	j := new(*old).EditSteps()
	a.history.finalizeHandled(j, c.Handled)
	a.history.append(j, job.Step{Name: c.Name, Kind: job.StepDetach, Result: job.JSON(r.Job.String()), StartedAt: a.now, At: a.now})
	a.jobs.put(old, j)
	return nil
}
