package scheduleapi

import (
	"cmp"
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/cron"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/scheduler"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/health"
)

func scheduleState(row *model.Schedule) string {
	switch {
	case row.Paused:
		return "paused"
	case !row.Active():
		return "ended"
	}
	return "active"
}

// withTypeDefaults returns a copy of the schedule in which the job type's current defaults have
// been applied to the job template. The template then shows the values that the schedule's next job
// would get.
func (h *Handler) withTypeDefaults(row *model.Schedule) *model.Schedule {
	s := *row
	defaults := h.TypeDefaults(row.Namespace, row.Template.Type)
	s.Template.Spec = model.TemplateSpecWithDefaults(&row.Template, defaults)
	if row.Template.OmittedFields&model.FieldFairness != 0 {
		s.Template.FairnessKeyFrom = ""
		if defaults != nil {
			s.Template.FairnessKeyFrom = defaults.FairnessKeyFrom
		}
	}
	return &s
}

// scheduleView returns the API representation of a schedule. If warn is set, it includes the result
// of scheduleWarnings.
func (h *Handler) scheduleView(p access.Principal, row *model.Schedule, isFailing failingTest, now job.Time, warn bool) *api.Schedule {
	effective := h.withTypeDefaults(row)
	effective.Pauses = row.PausesAt(now)
	s := &api.Schedule{
		Schedule: *effective.Public(),
		State:    scheduleState(row),
		NextAt:   row.Next,
		Overdue:  health.IsOverdue(h.Machine, row, now),
	}
	s.Failing = isFailing(row)
	s.Command = textutil.Truncate(commandOf(row), job.MaxDescriptionBytes)
	s.Host = h.hostOf(effective)
	for _, r := range row.OutcomesOrZero().Recent {
		s.LastDuration = cmp.Or(s.LastDuration, r.Duration)
	}
	rule, err := compileCronRule(row)
	if err != nil {
		// The schedule passed validation when it was saved, but it can fail to compile now if it
		// was saved by a different version of Orrery.
		s.Warnings = []string{"this version of Orrery cannot parse the schedule's times: " + err.Error()}
		return s
	}
	s.Summary = rule.Describe()
	s.NextAt = nextUnpausedTick(row, rule)
	if warn {
		s.Warnings, s.Rejection = h.scheduleWarnings(p, rule, effective, now)
	}
	return s
}

// nextUnpausedTick returns the planned time of the next tick that will fire, or zero.
func nextUnpausedTick(row *model.Schedule, rule *cron.Rule) job.Time {
	switch {
	case !row.Paused:
		return row.Next
	case row.PausedUntil == 0:
		return 0
	}
	return due.NextTick(rule, max(row.PausedUntil, row.TickCursor))
}

// maxRecheckedPayloadBytes is the largest payload of a built-in handler that each read validates again.
const maxRecheckedPayloadBytes = 16 << 10

// scheduleWarnings returns warnings about a valid schedule. It checks the schedule's timing, and
// the job or workflow run that the next tick would create. If that would be rejected, rejection repeats
// the first warning that says why.
func (h *Handler) scheduleWarnings(p access.Principal, rule *cron.Rule, s *model.Schedule, now job.Time) (list []string, rejection string) {
	list = rule.Warnings(now.Time())
	if denied := h.Admitter.CheckSchedule(access.Resolve(h.Machine, s.ResponsibleIdentity()), s.Namespace, &s.ScheduleSpec); denied != nil {
		list = append(list, "the schedule cannot fire: "+denied.Message)
	}
	if s.Workflow != "" {
		if _, err := h.runSpecForSchedule(context.Background(), s.Namespace, &s.ScheduleSpec); err != nil {
			rejection = "the schedule's workflow can no longer be started: " + err.Error()
			list = append(list, rejection)
		}
		return list, rejection
	}
	list = append(list, h.agentWarnings(p, s)...)
	list = append(list, h.outdatedJobWarnings(s)...)
	admitter := h.Admitter
	if len(s.Template.Payload) > maxRecheckedPayloadBytes {
		admitter = admitter.WithoutBuiltinPayloads()
	}
	if _, invalid := admitter.AdmitJob(access.Local(), s.Namespace, &s.Template, now); invalid != nil {
		problem := "the schedule's job template is no longer valid: "
		if invalid.Code == admission.CodeInvalidPayload && h.Admitter.HasSchema(s.Namespace, s.Template.Type) {
			problem = "the payload no longer matches the schema of job type " + s.Template.Type + ": "
		}
		for _, f := range invalid.Fields {
			warning := problem + rest.FormatFieldError(f)
			list = append(list, warning)
			rejection = cmp.Or(rejection, warning)
		}
	}
	return list, rejection
}

// outdatedJobWarnings warns if ticks are blocked by a job that still waits for the agents that the
// schedule selected before an edit. Such agents may not exist. An edit cannot replace every job, such
// as one that has already had an attempt.
func (h *Handler) outdatedJobWarnings(s *model.Schedule) []string {
	blocksTicks := s.Overlap == job.OverlapSkip || s.Overlap == job.OverlapQueueOne
	if !blocksTicks || len(s.OpenJobs) == 0 {
		return nil
	}
	j, err := h.Machine.Job(context.Background(), s.OpenJobs[0])
	if err != nil || j.State != job.Pending {
		return nil
	}
	if j.Requires == s.Template.Requires && j.Type == s.Template.Type && j.Queue == s.Template.Queue {
		return nil
	}
	return []string{fmt.Sprintf("pending job %d has a different type, queue or agent selector than the schedule, "+
		"and no tick fires until it finishes; to cancel it, run: orrery job cancel %[1]d", j.ID)}
}

// agentWarnings warns if no agent can run the schedule's jobs, without the details that p may not view.
func (h *Handler) agentWarnings(p access.Principal, s *model.Schedule) []string {
	viewsAgents := p.CanViewAgents(s.Namespace)
	switch text := scheduler.ExplainMissingHandler(h.Machine.Agents(), s.Namespace, &s.Template.Spec); {
	case text == "":
		return h.selectorWarnings(viewsAgents, s)
	case viewsAgents:
		return []string{text}
	}
	return []string{"no connected agent handles the schedule's job type and queue"}
}

// selectorWarnings warns if no connected agent matches the selector of the schedule's jobs.
func (h *Handler) selectorWarnings(viewsAgents bool, s *model.Schedule) []string {
	isPreview := s.Rev == 0
	if s.Template.Requires == "" || isPreview && !viewsAgents { // a preview could probe the agents' labels
		return nil
	}
	requires, err := h.selectors.Parse(s.Template.Requires)
	if err != nil {
		return nil // another warning reports the invalid template
	}

	switch text := scheduler.ExplainUnmatchedSelector(context.Background(), h.Machine.Agents(), s.Namespace, &s.Template.Spec, requires); {
	case text == "":
		return nil
	case viewsAgents:
		return []string{text}
	}
	return []string{"no connected agent matches the schedule's selector"}
}
