package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// failAttempt runs an attempt of a job, which fails and leaves the job in the given state.
func failAttempt(t *testing.T, l *fsmtest.FakeRaftLog, id job.ID, next job.State) *model.Job {
	l.MustApply(&command.Dispatch{Job: id, Assign: command.Assignment{Agent: "agent"}})
	j, _ := l.Machine.Job(t.Context(), id)
	c := &command.FinishAttempt{Job: id, Fence: j.Fence, Outcome: job.OutcomeFailed, NextState: next, Error: &job.Failure{Message: "refused"}}
	if next == job.Scheduled {
		c.RunAt = l.Machine.Now().Add(job.Hour)
	}
	l.MustApply(c)
	j, _ = l.Machine.Job(t.Context(), id)
	return j
}

func failureConditions(t *testing.T, l *fsmtest.FakeRaftLog) []api.Condition {
	c := New(Config{Machine: l.Machine, Definitions: runs.NewDefinitionCache(l.Machine, workflow.ParseOptions{}, 0)})
	n := c.listNamespaces(&findings{now: l.Machine.Now(), settings: l.Machine.Settings().EffectiveSettings()})[0]
	c.checkNamespace(t.Context(), n)
	return slices.DeleteFunc(n.conditions, func(c api.Condition) bool { return !slices.Contains(failingKinds, c.Kind) })
}

func TestGenericJobsAreReportedByScheduleOrStep(t *testing.T) {
	t.Parallel()
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		spec := model.Spec{Type: "exec", Queue: "default", MaxAttempts: 5}
		jobs := map[string]*model.Job{}
		for name, state := range map[string]job.State{"backup": job.Failed, "thumbnails": job.Failed, "retries": job.Scheduled} {
			l.MustApply(&command.SetSchedule{Name: name, Spec: model.ScheduleSpec{Template: model.Template{Spec: spec}}}, &command.TriggerSchedule{Schedule: name})
			s, _ := l.Machine.Schedule(model.KeyOf("", name))
			jobs[name] = failAttempt(t, l, s.LastJob, state)
		}
		run := l.MustApply(&command.SetWorkflow{Name: "etl", Source: []byte("x")}, &command.StartRun{Spec: model.RunSpec{Workflow: "etl", Version: 1}})[1].Job
		l.MustApply(&command.AdvanceRun{
			Run: run, Transition: model.RunTransition{Status: model.RunStatus{State: job.RunRunning}, ChangedSteps: []model.RunStep{{ID: "load", State: job.StepRunning}}},
			JobsToSubmit: []command.Submit{{Spec: spec, RunStep: &job.StepRef{Run: run, Step: "load"}}},
		})
		jobs["etl/load"] = failAttempt(t, l, run+1, job.Failed)
		time.Sleep(SettlingTime.Duration())

		conditions, groups := failureConditions(t, l), map[string]bool{}
		for title, j := range jobs {
			groups[j.ErrorGroup] = true
			if j.Title() != title || !slices.ContainsFunc(conditions, func(c api.Condition) bool {
				return strings.Contains(c.Cause, title) && strings.HasPrefix(c.Page, "/#/jobs/"+j.ID.String()+"?") && !strings.Contains(c.Cause+c.Fix, "exec")
			}) {
				t.Errorf("%s has the title %s, and the conditions are %+v", title, j.Title(), conditions)
			}
		}
		if text := fmt.Sprint(conditions); strings.Contains(text, "orrery run retry") {
			t.Errorf("a fix retries a run that is still running: %s", text)
		}
		if len(conditions) != len(jobs) || len(groups) != len(jobs) {
			t.Errorf("got %d conditions and %d error groups, want %d of each", len(conditions), len(groups), len(jobs))
		}
	})
}

func TestOldRetryFilterSelectsOnlyItsIncident(t *testing.T) {
	t.Parallel()
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		var incidents [3][]*model.Job
		var filters []model.JobFilter
		for i := range incidents {
			time.Sleep(2 * time.Hour)
			for range 5 {
				time.Sleep(time.Minute)
				id := l.MustApply(&command.Submit{Spec: model.Spec{Type: "mail", Queue: "default"}})[0].Job
				incidents[i] = append(incidents[i], failAttempt(t, l, id, job.Failed))
			}
			actions := fixOf(&Summarize(failureConditions(t, l))[0]).Actions()
			retry := actions[slices.IndexFunc(actions, func(a job.Action) bool { return a.Kind == job.ActionRetryDeadLetters })]
			f, err := model.ParseJobFilter(retry.Args["filter"])
			if end := IncidentEnd(l.Machine, &f); err != nil || end != 0 {
				t.Fatalf("the open incident %d has the end %s: %v", i, end, err)
			}
			filters = append(filters, f)
		}
		for i, f := range filters {
			f.FinishedBefore = IncidentEnd(l.Machine, &f)
			for _, j := range slices.Concat(incidents[:]...) {
				if got := f.Matches(j); got != slices.Contains(incidents[i], j) {
					t.Errorf("incident %d: %s matches job %d: %v", i, &f, j.ID, got)
				}
			}
		}
	})
}
