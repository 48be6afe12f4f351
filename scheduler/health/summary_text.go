package health

import (
	"cmp"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// summaryTexts holds the cause of each kind's summary, and the action that lists its members.
var summaryTexts = map[string]struct {
	cause string
	list  job.Action
}{
	api.ConditionNoAgent:               {"$jobs of $type in $queue cannot start", job.ActionListJobs.Action().With("state", "pending")},
	api.ConditionVersionGone:           {"$jobs of $type in $queue cannot continue", job.ActionListJobs.Action().With("state", "scheduled,pending")},
	api.ConditionBacklogOld:            {"$jobs of $type in $queue are delayed", job.ActionListJobs.Action().With("state", "pending")},
	api.ConditionJobsExpired:           {"$jobs of $type in $queue expired without starting", job.ActionListJobs.Action().With("state", "expired")},
	api.ConditionDeadLetters:           {"$jobs of $type in $queue failed permanently", job.ActionListDeadLetters.Action()},
	api.ConditionFailureRate:           {"Many attempts of $type are failing", job.ActionListRetryingJobs.Action()},
	api.ConditionHandlerNotReady:       {"Handlers for $type are not ready", job.ActionListAgents.Action()},
	api.ConditionDeclarationsDiffer:    {"Agents declare different options for $type", job.ActionListAgents.Action()},
	api.ConditionDeclarationInvalid:    {"Declared options of $type are ignored", job.ActionListAgents.Action()},
	api.ConditionScheduleIgnoresOption: {"The jobs of $schedule lack options of their tasks", job.ActionListSchedules.Action()},
	api.ConditionCircuitOpen:           {"Circuit breakers have stopped $type", job.ActionListTypes.Action()},
	api.ConditionRunsFailing:           {"Runs of $workflow are failing", job.ActionListRuns.Action().With("state", "failed,timed_out")},
	api.ConditionTriggerFailed:         {"Triggers of $workflow could not start runs", job.ActionListWorkflows.Action()},
	api.ConditionScheduleFailing:       {"$schedule are failing", job.ActionListSchedules.Action()},
	api.ConditionScheduleMissed:        {"$schedule missed ticks", job.ActionListSchedules.Action()},
	api.ConditionScheduleOverrunning:   {"$schedule had ticks while earlier work was unfinished", job.ActionListSchedules.Action()},
	api.ConditionScheduleBlocked:       {"The jobs of $schedule cannot start", job.ActionListJobs.Action().With("state", "pending")},
	api.ConditionScheduleHung:          {"$schedule may be hung", job.ActionListJobs.Action().With("state", "running")},
	api.ConditionJobsHung:              {"$jobs of $type in $queue may be hung", job.ActionListJobs.Action().With("state", "running")},
	api.ConditionJobsHeld:              {"$jobs of $type in $queue are held", job.ActionListJobs.Action().With("state", "scheduled,running")},
	api.ConditionJobsAwaitingLease:     {"$jobs of $type in $queue wait for the leases of lost agents", job.ActionListJobs.Action().With("state", "dispatched,running")},
	api.ConditionOrderingKeyBlocked:    {"$jobs of $type in $queue keep failing, and block their ordering keys", job.ActionListRetryingJobs.Action()},
	api.ConditionSagaUndecided:         {"$jobs of $type in $queue have undecided sagas", job.ActionListDeadLetters.Action()},
	api.ConditionCompensationFailed:    {"$jobs of $type in $queue have failed compensations", job.ActionListDeadLetters.Action()},
	api.ConditionDeliveryFailing:       {"Alerts have $problems", job.ActionListAlerts.Action()},
	api.ConditionQueuePaused:           {"$jobs cannot start because $queue are paused", job.ActionListQueues.Action()},
	api.ConditionTypePaused:            {"$jobs cannot start because $type are paused", job.ActionListTypes.Action()},
	api.ConditionLimitPaused:           {"$jobs cannot start because their limits are paused", job.ActionListLimits.Action()},
	api.ConditionApprovalsPending:      {"Runs of $workflow are waiting for approval", job.ActionListRuns.Action().With("state", "running")},
}

// summary returns the condition that reports p.
func (p *problem) summary() api.Condition {
	summary := p.mergeMembers()
	for _, c := range p.effects {
		summary.Merged = len(p.members) + len(p.effects)
		summary.Error = cmp.Or(summary.Error, c.Error)
		summary.LastFailedAt = max(summary.LastFailedAt, c.LastFailedAt)
		if c.Severity == api.SeverityCritical {
			summary.Severity = c.Severity
		}
	}

	// Describe the effects that need an action of their own.
	effects := groupBy(p.effects, func(c *api.Condition) string { return c.Kind })
	for _, c := range effects[api.ConditionAgentsOffline] {
		summary.Cause += " " + c.Cause
		summary.Fix = c.Fix
		summary.FixParts = c.FixParts
		summary.OfflineAgents = c.OfflineAgents
	}

	if expired := effects[api.ConditionJobsExpired]; expired != nil {
		summary.Cause += " " + formatTotal(expired) + " expired."
	}
	if dead := effects[api.ConditionDeadLetters]; dead != nil {
		summary.Cause += " " + formatTotal(dead) + " failed permanently."
		if !p.advisesRetry() {
			rootError := errorPattern(dead[0].Error)
			deadProblem := problem{members: dead, rootError: rootError, mixed: p.mixed}
			deadLetters := deadProblem.mergeMembers()
			setFix(&summary, "%s %s", fixOf(&summary), fixOf(&deadLetters))
			if summary.Kind == api.ConditionFailureRate {
				summary.Page = deadLetters.Page // the list of retrying jobs will soon be empty
			}
		}
	}
	return summary
}

// mergeMembers returns a condition that describes all of p's members. It keeps only the subjects that they share.
func (p *problem) mergeMembers() api.Condition {
	first := p.members[0]
	merged := *first
	if len(p.members) == 1 {
		return merged
	}

	merged.Merged = len(p.members)
	merged.Count = total(p.members)
	merged.Run = 0

	names := map[string][]string{}
	shared := subjectFields(&merged)
	for _, c := range p.members {
		merged.Since = min(cmp.Or(merged.Since, c.Since), cmp.Or(c.Since, merged.Since)) // the earliest nonzero time
		merged.LastFailedAt = max(merged.LastFailedAt, c.LastFailedAt)
		merged.VariousErrors = merged.VariousErrors || c.VariousErrors
		merged.CountIsLowerBound = merged.CountIsLowerBound || c.CountIsLowerBound
		for noun, value := range subjectFields(c) {
			names[noun] = append(names[noun], displayName(*value))
			if *value != *shared[noun] {
				*shared[noun] = ""
			}
		}
	}

	text := summaryTexts[merged.Kind]
	merged.Cause = p.describe(text.cause, names)
	merged.Page = Page(&merged)
	example := cmp.Or(first.Schedule, displayName(first.Workflow), first.Type, first.Queue, "the first")
	setFix(&merged, "List them with %s. For %s: %s", text.list.In(merged.Namespace).AsCommand(), example, fixOf(first))
	if p.advisesRetry() {
		p.adviseRetry(&merged, distinct(names["type"]))
	}
	return merged
}

// advisesRetry reports whether merging p's members gives a fix that retries their dead letters.
func (p *problem) advisesRetry() bool {
	first := p.members[0]
	return len(p.members) > 1 && (first.Kind == api.ConditionDeadLetters || first.Reason == api.HealthReasonAttemptsExhausted)
}

// displayName hides the hash in the name of a generated workflow.
func displayName(name string) string {
	if model.IsGeneratedWorkflow(name) {
		return "(rollout)"
	}
	return name
}

func subjectFields(c *api.Condition) map[string]*string {
	return map[string]*string{
		"type":             &c.Type,
		"queue":            &c.Queue,
		"schedule":         &c.Schedule,
		"workflow":         &c.Workflow,
		"version":          &c.PinnedVersion,
		"error group":      &c.ErrorGroup,
		"deleted workflow": &c.DeletedWorkflow,
		"reason":           &c.Reason,
		"selector":         &c.Selector,
	}
}

// describe expands a cause from summaryTexts.
func (p *problem) describe(template string, names map[string][]string) string {
	cause := os.Expand(template, func(noun string) string {
		switch noun {
		case "jobs":
			return formatTotal(p.members)
		case "problems":
			return textutil.FormatCount(len(p.members), "more problem")
		}
		return formatNames(noun, distinct(names[noun]))
	})

	first := p.members[0]
	switch {
	case first.Error != "" && p.hasVariousErrors():
		cause += " with various errors"
	case first.Error != "":
		cause += " with the same error"
	case !p.mixed:
		cause += becauseClause(first)
	}
	return cause + "."
}

func (p *problem) hasVariousErrors() bool {
	return p.mixed || slices.ContainsFunc(p.members, func(c *api.Condition) bool { return c.VariousErrors })
}

// maxTypesInCommand limits the job types that a fix names.
const maxTypesInCommand = 5

// plainPhrase matches a few words that are safe in a shell command and in a filter.
var plainPhrase = lazyregexp.New(`\w{1,30}( \w{1,30}){0,3}`)

// adviseRetry sets the fix and the page of a summary of dead letters. They select the jobs by type if
// there are few types, and otherwise by a phrase of the error that the jobs share.
func (p *problem) adviseRetry(summary *api.Condition, types []string) {
	phrases := append(plainPhrase().FindAllString(p.rootError, -1), "") // MaxFunc panics on an empty slice
	longestPhrase := slices.MaxFunc(phrases, func(a, b string) int { return len(a) - len(b) })

	list := job.ActionListDeadLetters.Action()
	var selector, filter string
	joined := strings.Join(types, ",")
	switch {
	case len(types) <= maxTypesInCommand:
		list = list.With("type", joined)
		selector = "type=" + joined
		filter = term("type", joined)
	case !p.hasVariousErrors() && longestPhrase != "":
		selector = "text=" + url.QueryEscape(longestPhrase)
		filter = term("text", longestPhrase)
	}

	retry := retryAction(summary, selector).In(summary.Namespace).AsCommand()
	isBroad := p.mixed || selector == "" || slices.ContainsFunc(types, job.IsGenericType)
	if isBroad || summary.Severity == api.SeverityInfo {
		// No filter selects the jobs of one cause.
		retry = job.Advice{Text: Command(summary.Namespace, "dead retry --error-group GROUP")}
	}

	summary.Page = deadLetterPage(summary, filter)
	setFix(summary, "See the errors with %s. After you fix the cause, run %s. For jobs of workflow steps, retry their runs.",
		list.In(summary.Namespace).AsCommand(), retry)
}

func formatTotal(conditions []*api.Condition) string {
	isLowerBound := slices.ContainsFunc(conditions, func(c *api.Condition) bool { return c.CountIsLowerBound })
	if total(conditions) == 0 { // all of the dead letters have been retried or deleted
		return "Some jobs"
	}
	return formatJobCount(total(conditions), isLowerBound)
}

// formatNames returns a phrase such as "type a" or "9 types (a, b, c, ...)". Schedules and workflows are
// listed in full, because each may have a different owner.
func formatNames(noun string, names []string) string {
	if len(names) == 1 {
		return noun + " " + names[0]
	}
	const limit = 3
	shown := names
	if len(names) > limit && noun != "schedule" && noun != "workflow" {
		shown = append(names[:limit:limit], "...")
	}
	return textutil.FormatCount(len(names), noun) + " (" + strings.Join(shown, ", ") + ")"
}

// distinct returns the first occurrence of each name.
func distinct(names []string) (unique []string) {
	seen := map[string]bool{}
	for _, name := range names {
		if !seen[name] {
			seen[name] = true
			unique = append(unique, name)
		}
	}
	return unique
}
