package scheduleapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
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

// effectiveTemplate returns the template of a schedule with the options that its next job would get. It uses the
// task's current declaration, which may be newer than the schedule's latest tick.
func (h *Handler) effectiveTemplate(row *model.Schedule) *model.Template {
	current := h.Admitter.WithCurrentTask(row.Namespace, &row.ScheduleSpec)
	return current.Template.Effective(h.Machine.TypeDefaults(row.Namespace, row.Template.Type))
}

// inheritedNames returns api.Schedule.Inherited. Metadata and resources are merged, so they count only if the
// schedule has none of its own.
func inheritedNames(own, effective *model.Template) []string {
	names := submission.DefaultFieldNames(own.InheritedFields())
	for _, name := range effective.FromTask.Names() {
		isMerged := name == "metadata" && len(own.Metadata) > 0 || name == "resources" && len(own.Resources) > 0
		if !isMerged && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// scheduleView returns the API representation of a schedule. If withWarnings is set, it includes the result
// of scheduleWarnings.
func (h *Handler) scheduleView(
	principal access.Principal, row *model.Schedule, isFailing failingTest, now job.Time, withWarnings bool,
) *api.Schedule {
	template := h.effectiveTemplate(row)
	shown := *row
	shown.Template = *template
	shown.Pauses = row.PausesAt(now)
	view := &api.Schedule{
		Schedule: *shown.Public(),
		State:    scheduleState(row),
		NextAt:   row.Next,
		Overdue:  health.IsOverdue(h.Machine, row, now),
	}
	view.Inherited = inheritedNames(&row.Template, template)
	view.Failing = isFailing(row)
	view.Command = textutil.Truncate(commandOf(row), job.MaxDescriptionBytes)
	view.Host = h.hostOf(template)
	for _, result := range row.OutcomesOrZero().Recent {
		view.LastDuration = cmp.Or(view.LastDuration, result.Duration)
	}

	rule, err := compileCronRule(row)
	if err != nil {
		// The schedule passed validation when it was saved, but it can fail to compile now if it
		// was saved by a different version of Orrery.
		view.Warnings = []string{"this version of Orrery cannot parse the schedule's times: " + err.Error()}
		return view
	}
	view.Summary = rule.Describe()
	view.NextAt = nextUnpausedTick(row, rule)
	if withWarnings {
		view.Warnings, view.Rejection = h.scheduleWarnings(principal, rule, row, now)
	}
	return view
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
func (h *Handler) scheduleWarnings(
	principal access.Principal, rule *cron.Rule, schedule *model.Schedule, now job.Time,
) (warnings []string, rejection string) {
	warnings = rule.Warnings(now.Time())
	identity := access.Resolve(h.Machine, schedule.ResponsibleIdentity())
	if denied := h.Admitter.CheckSchedule(identity, schedule.Namespace, &schedule.ScheduleSpec); denied != nil {
		warnings = append(warnings, "the schedule cannot fire: "+denied.Message)
	}

	if schedule.Workflow != "" {
		if _, err := h.runSpecForSchedule(context.Background(), schedule.Namespace, &schedule.ScheduleSpec); err != nil {
			rejection = "the schedule's workflow can no longer be started: " + err.Error()
			warnings = append(warnings, rejection)
		}
		return warnings, rejection
	}

	next := &h.effectiveTemplate(schedule).Spec
	warnings = append(warnings, h.agentWarnings(principal, schedule, next)...)
	warnings = append(warnings, h.outdatedJobWarnings(schedule, next)...)

	ignored, problems := h.templateProblems(schedule, now)
	if ignored != 0 {
		warnings = append(warnings, "the schedule's jobs run without "+strings.Join(ignored.Names(), " and ")+", which their task declares")
	}
	if len(problems) > 0 {
		rejection = problems[0]
	}
	return append(warnings, problems...), rejection
}

// templateProblems returns the reasons why the job that the next tick creates would be rejected, or else the
// options of its task that it would lack.
func (h *Handler) templateProblems(schedule *model.Schedule, now job.Time) (ignored model.OptionSet, problems []string) {
	admitter := h.Admitter.For(admission.Tick)
	if len(schedule.Template.Payload) > maxRecheckedPayloadBytes {
		admitter = admitter.WithoutBuiltinPayloads()
	}
	submit, invalid := admitter.AdmitJob(access.Local(), schedule.Namespace, &schedule.Template, now)
	if invalid == nil {
		return submit.Spec.IgnoredOptions, nil
	}

	prefix := "the schedule's job template is no longer valid: "
	if invalid.Code == admission.CodeInvalidPayload && h.Admitter.HasSchema(schedule.Namespace, schedule.Template.Type) {
		prefix = "the payload no longer matches the schema of job type " + schedule.Template.Type + ": "
	}
	for _, field := range invalid.Fields {
		problems = append(problems, prefix+rest.FormatFieldError(field))
	}
	return 0, problems
}

// outdatedJobWarnings warns if ticks are blocked by a job that still waits for the agents that the
// schedule selected before an edit. Such agents may not exist. An edit cannot replace every job, such
// as one that has already had an attempt.
func (h *Handler) outdatedJobWarnings(schedule *model.Schedule, next *model.Spec) []string {
	blocksTicks := schedule.Overlap == job.OverlapSkip || schedule.Overlap == job.OverlapQueueOne
	if !blocksTicks || len(schedule.OpenJobs) == 0 {
		return nil
	}

	j, err := h.Machine.Job(context.Background(), schedule.OpenJobs[0])
	if err != nil || j.State != job.Pending {
		return nil
	}
	isCurrent := j.Requires == next.Requires && j.Type == next.Type && j.Queue == next.Queue
	if isCurrent {
		return nil
	}
	return []string{fmt.Sprintf("pending job %d has a different type, queue or agent selector than the schedule, "+
		"and no tick fires until it finishes; to cancel it, run: orrery job cancel %[1]d", j.ID)}
}

// agentWarnings warns if no agent can run the schedule's jobs, without the details that principal may not view.
func (h *Handler) agentWarnings(principal access.Principal, schedule *model.Schedule, next *model.Spec) []string {
	viewsAgents := principal.CanViewAgents(schedule.Namespace)
	text := scheduler.ExplainMissingHandler(h.Machine.Agents(), schedule.Namespace, next)
	switch {
	case text == "":
		return append(h.selectorWarnings(viewsAgents, schedule, next), h.resourceWarnings(viewsAgents, schedule, next)...)
	case viewsAgents:
		return []string{text}
	}
	return []string{"no connected agent handles the schedule's job type and queue"}
}

// resourceWarnings warns if no connected agent has the resources that the schedule's jobs need.
func (h *Handler) resourceWarnings(viewsAgents bool, schedule *model.Schedule, next *model.Spec) []string {
	isPreview := schedule.Rev == 0
	if len(next.Resources) == 0 || isPreview && !viewsAgents {
		return nil
	}

	text := scheduler.ExplainExceededResources(h.Machine.Agents(), schedule.Namespace, next)
	switch {
	case text == "":
		return nil
	case viewsAgents:
		return []string{text}
	}
	return []string{"no connected agent has enough resources for the schedule's jobs"}
}

// selectorWarnings warns if no connected agent matches the selector of the schedule's jobs.
func (h *Handler) selectorWarnings(viewsAgents bool, schedule *model.Schedule, next *model.Spec) []string {
	isPreview := schedule.Rev == 0 // the schedule has not been saved
	// A client that may not view agents could discover their labels by previewing one selector after another.
	if next.Requires == "" || isPreview && !viewsAgents {
		return nil
	}
	requires, err := h.selectors.Parse(next.Requires)
	if err != nil {
		return nil // another warning reports the invalid template
	}

	text := scheduler.ExplainUnmatchedSelector(
		context.Background(), h.Machine.Agents(), schedule.Namespace, next, requires)
	switch {
	case text == "":
		return nil
	case viewsAgents:
		return []string{text}
	}
	return []string{"no connected agent matches the schedule's selector"}
}
