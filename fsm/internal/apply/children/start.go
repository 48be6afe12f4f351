package children

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/apply/runs"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/retryplan"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// childStarter creates the children of durable steps. Tracker takes over from there.
type childStarter struct {
	*Tracker
	audit       *store.AuditLog
	quotas      *store.Quotas
	submissions *jobs.SubmissionApplier
	workflows   *runs.WorkflowApplier
}

func (a *childStarter) commands() []entry.Handler {
	return []entry.Handler{entry.NoResult(a.startChildren)}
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
		run := a.runs.Find(ref.Run)
		if run == nil {
			break
		}
		ref = run.Parent
		parent = run.ParentJob
		names = append(append(names, run.CreatedBy), run.Initiators...)
	}
	l := lineage{root: j.ID, depth: 1}
	if parent != nil {
		l.root = parent.Root
		l.depth = parent.Depth + 1
	}
	for _, name := range names {
		if name != "" && name != a.Actor && !slices.Contains(l.initiators, name) {
			l.initiators = append(l.initiators, name)
		}
	}
	return l
}

// startChildren begins a child step unless it exists, and creates the page's children.
func (a *childStarter) startChildren(c *command.StartChildren) *job.Error {
	old, err := a.jobs.RequireCallerAttempt(&command.AttemptRef{Job: c.Job, Fence: c.Fence})
	// A restore may have discarded the steps from which an older attempt computed these children.
	if err != nil || a.steps.PredatesRestore(c.Fence) || a.history.Finished(old, c.Name) != nil {
		return err
	}
	j, from := new(*old).EditSteps(), a.lineageOf(old)
	if err := a.checkStep(j, c); err != nil {
		return err
	}
	if c.StepKind == job.StepDetach {
		return a.detach(c, from)
	}
	begins := j.Steps.ChildStep(c.Name) == nil
	if begins {
		j.Steps.ChildSteps = append(j.Steps.ChildSteps, job.ChildStep{
			Name:      c.Name,
			Kind:      c.StepKind,
			State:     job.ChildStepWaiting,
			StartedAt: a.Now,
		})
	}
	s := j.Steps.ChildStep(c.Name)
	if s.State != job.ChildStepWaiting || c.Offset != s.Children.Created || !model.AcceptsInput(s, c.Digest) {
		return nil
	}
	if model.IgnoresInput(s, c.Digest) {
		c = recordedPage(s, c)
	}
	begins = begins || s.Reopened
	if begins {
		a.begin(j, s, c)
	}
	if err := cmp.Or(a.checkTreeLimits(j, c.Count-s.Children.Stored, from), a.checkPage(j, s, c)); err != nil {
		return err
	}
	a.steps.EndEarlierWaits(j, c.Name) // a stored signal wins a race before any child starts
	ended := j.Steps.ChildStep(c.Name) == nil || a.addPage(j, c, from)
	a.countDescendants(j, from.root, j.Ledger.Children-entry.CopyOrZero(old.Ledger).Children)
	a.jobs.Store(old, j)
	if begins || ended {
		a.Events.EmitJob(job.JobChildrenChanged, j).Detail = c.Name
	}
	return nil
}

// begin stores the parameters of a step that is new, or that a retry has reopened.
func (a *childStarter) begin(j *model.Job, s *job.ChildStep, c *command.StartChildren) {
	s.Reopened = false
	s.Awaited = true // if the attempt is lost, the next one must know that this step is in progress
	s.Children.Count = c.Count
	s.Digest = c.Digest
	s.After = max(s.After, jobs.ClampAfter(j, c.After))
	if c.Timeout > 0 {
		s.Until = a.LeaderClock.Add(c.Timeout)
	}
	if len(s.Waits) != len(c.Waits) { // otherwise, the timers keep their deadlines
		s.Waits = nil
		for _, w := range c.Waits {
			s.Waits = append(s.Waits, a.steps.NewWait(s.Name, w))
		}
	}
}

// maxRecordedPage limits the children that one command resumes with their recorded input.
const maxRecordedPage = 100

// recordedPage replaces the handler's children with zero values, which stand for the children on record.
func recordedPage(s *job.ChildStep, c *command.StartChildren) *command.StartChildren {
	page := *c
	page.Count = s.Children.Count
	page.Digest = ""
	page.Children = make([]command.Child, min(maxRecordedPage, page.Count-page.Offset))
	return &page
}

// checkStep rejects a command that contradicts the job's unfinished steps, or would exceed their limits.
func (a *childStarter) checkStep(j *model.Job, c *command.StartChildren) *job.Error {
	for _, child := range c.Children {
		if child.Run != nil {
			if err := a.workflows.CheckExists(a.Namespace, child.Run); err != nil {
				return err
			}
		}
	}
	return jobs.CheckStepKind(j, c.Name, c.StepKind)
}

// checkTreeLimits returns an error unless j may have n more children.
func (a *childStarter) checkTreeLimits(j *model.Job, n int, from lineage) *job.Error {
	root := entry.CopyOrZero(a.jobs.Find(from.root))
	switch {
	case n <= 0:
	case from.depth > job.MaxChildDepth:
		return fact.ChildrenTooDeep.Reject(job.MaxChildDepth)
	case j.Ledger.Children+n > job.MaxChildren:
		return fact.TooManyChildren.Reject(job.MaxChildren)
	case entry.CopyOrZero(root.Ledger).Descendants+n > job.MaxDescendants:
		return fact.TooManyDescendants.Reject(from.root, job.MaxDescendants)
	}
	return nil
}

// checkPage rejects a child that could cancel its own parent, or that a retry cannot resume.
func (a *childStarter) checkPage(j *model.Job, s *job.ChildStep, c *command.StartChildren) *job.Error {
	if c.Count != s.Children.Count {
		return fact.ChildCountChanged.Reject(s.Name, s.Children.Count, c.Count)
	}
	for i, child := range c.Children {
		if key := displacingKey(j.Spec, child.Job); key != "" {
			return fact.ChildSharesKey.Reject(key)
		}
		if err := a.checkResumable(j, s, c.Offset+i, child); err != nil {
			return err
		}
	}
	return nil
}

// checkResumable checks what addPage would do with the child that s already has at an index, if any.
func (a *childStarter) checkResumable(j *model.Job, s *job.ChildStep, index int, child command.Child) *job.Error {
	if index < s.Children.Stored {
		old := a.history.Child(j.ID, s.Name, index)
		if old.State == job.Completed {
			return nil
		}
		if refusal := retryplan.CheckChild(a.steps.RetrySource(), j.ID, s.Name, old); refusal != nil && s.Reuse != job.ReuseResumable {
			return refusal.Err
		}
		if old.Workflow != "" {
			return nil
		}
		if failed := a.jobs.Find(old.ID); failed != nil {
			return a.PrincipalNamed(a.Actor).Check(access.Submit, access.JobTarget(a.Namespace, failed.Spec))
		}
	}
	if child.Job == nil && child.Run == nil {
		return fact.ChildInputNotStored.Reject(index, s.Name, j.ID)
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

// addPage adds children to their step until one is blocked, and reports whether the step has ended. After
// a retry of j, the step already has records, and keeps the children that completed.
func (a *childStarter) addPage(j *model.Job, c *command.StartChildren, from lineage) (ended bool) {
	s := j.Steps.ChildStep(c.Name)
	s.Blocked = ""
	for _, child := range c.Children {
		ref := &job.Parent{Job: j.ID, Step: s.Name, Index: s.Children.Created, Root: from.root, Depth: from.depth}
		var old *job.Child
		if ref.Index < s.Children.Stored {
			var resumed bool
			old, resumed = a.refreshChild(j, ref)
			if resumed {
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
		s.Blocked = a.blocker(j, s, old, child)
		if s.Blocked != "" {
			return false
		}
		s.Children.Created++
		if old == nil {
			s.Children.Stored++
			j.Ledger.Children++
		}
		a.quotas.CountSubmissions(a.Namespace, 1)
		a.history.PutChild(j, s.Name, old, a.startChild(child, old, ref, from))
	}
	return a.endIfAllFinished(j, s)
}

// refreshChild returns the record of a child from before its parent's retry. A run may have been retried on
// its own since then, so its record is brought up to date. resumed is set if that retry is still running.
func (a *childStarter) refreshChild(j *model.Job, ref *job.Parent) (_ *job.Child, resumed bool) {
	old := a.history.Child(j.ID, ref.Step, ref.Index)
	if old.Workflow == "" || old.State == job.Completed {
		return old, false
	}
	if run := a.runs.Find(old.ID); run != nil {
		if run.HasUnprocessedRetry() {
			return old, false // see blocker
		}
		return a.recordOutcome(j, ref.Step, old, childOfRun(run)), old.State.Terminal() && !run.State.Ended()
	}
	return old, false
}

// blocker returns why the next child of s cannot be created now, or "". A step may always have one
// unfinished child, because waiting parents could otherwise fill a quota and never finish.
func (a *childStarter) blocker(j *model.Job, s *job.ChildStep, old *job.Child, c command.Child) string {
	isCancelling := slices.ContainsFunc(j.Ledger.Cancellations, func(x model.Cancellation) bool { return x.Step == s.Name })
	if isCancelling || old != nil && !old.State.Terminal() {
		return fact.ChildrenStopping.Text()
	}
	if old != nil && old.Workflow != "" {
		if run := a.runs.Find(old.ID); run != nil && run.HasUnprocessedRetry() {
			return fact.ChildRunRetrying.Text()
		}
	}
	err := a.quotas.CheckStoredBytes(a.Namespace, store.StorageAcceptedWork)
	if err == nil && jobs.HasUnfinishedChildren(s) {
		err = a.checkQuotas(c)
	}
	if err != nil {
		return err.Message
	}
	return ""
}

func (a *childStarter) checkQuotas(c command.Child) *job.Error {
	if c.Run != nil {
		return a.quotas.Check(a.Namespace, 0, 1)
	}
	return a.quotas.Check(a.Namespace, 1, 0)
}

// startChild creates a child and returns its record. If old is the record of an unsuccessful job, that job is
// retried instead, so that it keeps its own steps and children.
func (a *childStarter) startChild(c command.Child, old *job.Child, ref *job.Parent, from lineage) *job.Child {
	if c.Run != nil {
		return childOfRun(a.startRun(c.Run, ref, from))
	}
	if old != nil {
		if failed := a.jobs.Find(old.ID); failed != nil {
			return childOfJob(a.retryChild(failed, c))
		}
	}
	ref.Pinned = c.PinnedVersion != ""
	c.Job.Parent = ref
	c.Job.Initiators = from.initiators
	c.Job.PinnedVersion = c.PinnedVersion
	id, _ := a.submissions.InsertJob(c.Job, 0, nil)
	return childOfJob(a.jobs.Find(id))
}

// retryChild runs a job again. It gets the options of the new submission in c, unless its saved progress is
// for another payload.
func (a *childStarter) retryChild(old *model.Job, c command.Child) *model.Job {
	j := a.control.ResetForRetry(retryplan.Resume(a.steps.RetrySource(), old))
	if c.Job != nil && c.Job.Spec.Type == old.Type {
		isSameInput := bytes.Equal(c.Job.Spec.Payload, old.Payload) && bytes.Equal(c.Job.Spec.PayloadBytes, old.PayloadBytes)
		if isSameInput || !old.HasSavedProgress() {
			a.jobs.ResolveDelays(c.Job)
			j.Spec = new(c.Job.Spec)
		}
		if !j.HasSavedProgress() {
			j.PinnedVersion = c.PinnedVersion
			j.Parent = new(*j.Parent)
			j.Parent.Pinned = c.PinnedVersion != ""
		}
	}
	if !old.EverStarted() && j.RunAt > a.LeaderClock {
		j.State = job.Scheduled
		j.ReadyAt = j.RunAt
	}
	a.jobs.Store(old, j)
	a.audit.RecordRetriedJob(j)
	a.Events.EmitJob(job.JobRetried, j)
	return j
}

// startRun creates a run. ref is nil if it is detached.
func (a *childStarter) startRun(spec *model.RunSpec, ref *job.Parent, from lineage) *model.Run {
	run := a.runs.NewRun(spec, "")
	run.ParentJob = ref
	runs.AddInitiators(run, from.initiators...)
	a.runs.Store(nil, run)
	a.Events.EmitRun(job.RunSubmitted, run, run.Workflow)
	return run
}

// countDescendants adds n new children of j, which has not been stored yet, to the total in their root.
func (a *Tracker) countDescendants(j *model.Job, root job.ID, n int) {
	if root == j.ID {
		j.Ledger.Descendants += n
	} else if old := a.jobs.Find(root); old != nil && old.Ledger != nil {
		next := new(*old).EditSteps()
		next.Ledger.Descendants = max(0, next.Ledger.Descendants+n)
		a.jobs.Put(old, next)
	}
}

// detach submits an independent job or run, and records its ID as the step's result.
func (a *childStarter) detach(c *command.StartChildren, from lineage) *job.Error {
	if len(c.Children) == 0 {
		return nil
	}
	var r command.Result
	child, err := c.Children[0], a.quotas.CheckDetachStep()
	if err == nil && child.Job != nil {
		r.Job, err = a.submissions.CheckSubmission(child.Job, 0)
	}
	switch {
	case err != nil:
		return err
	case child.Run != nil:
		r.Job = a.startRun(child.Run, nil, from).ID
	case r.Job == c.Job, r.Job == 0 && a.mergesInto(child.Job, c.Job):
		return fact.DuplicateOfCaller.Reject(c.Job)
	case r.Job == 0: // no job has its idempotency key
		child.Job.Initiators = from.initiators
		a.submissions.RecordSubmission(child.Job, &r)
	}
	a.quotas.CountSubmissions(a.Namespace, 1)
	old := a.jobs.Find(c.Job) // a submission that depends on the job has changed its row
	j := new(*old).EditSteps()
	a.history.Append(j, job.Step{
		Name:      c.Name,
		Kind:      job.StepDetach,
		After:     jobs.ClampAfter(j, c.After),
		Digest:    c.Digest,
		Result:    job.JSON(r.Job.String()),
		StartedAt: a.Now,
		At:        a.Now,
	})
	a.jobs.Put(old, j)
	return nil
}

// mergesInto reports whether a submission would be dropped as a duplicate of the given job.
func (a *childStarter) mergesInto(c *command.Submit, id job.ID) bool {
	m := a.submissions.Dedup.FindDuplicate(&c.Spec)
	return m.ExistingID == id && m.Outcome != 0
}
