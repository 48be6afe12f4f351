package health

import (
	"cmp"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// summaryTexts holds the cause of each kind's summary, and the command that lists its members.
var summaryTexts = map[string]struct{ cause, list string }{
	api.ConditionNoAgent:             {"$jobs of $type in $queue cannot start", "job ls --state pending"},
	api.ConditionVersionGone:         {"$jobs of $type in $queue cannot continue", "job ls --state scheduled,pending"},
	api.ConditionBacklogOld:          {"$jobs of $type in $queue are delayed", "job ls --state pending"},
	api.ConditionJobsExpired:         {"$jobs of $type in $queue expired without starting", "job ls --state expired"},
	api.ConditionDeadLetters:         {"$jobs of $type in $queue failed permanently", "dead ls"},
	api.ConditionFailureRate:         {"Many attempts of $type are failing", "job ls --filter retrying=true"},
	api.ConditionCircuitOpen:         {"Circuit breakers have stopped $type", "type ls"},
	api.ConditionRunsFailing:         {"Runs of $workflow are failing", "run ls --state failed,timed_out"},
	api.ConditionScheduleFailing:     {"$schedule are failing", "schedule ls"},
	api.ConditionScheduleMissed:      {"$schedule missed ticks", "schedule ls"},
	api.ConditionScheduleOverrunning: {"$schedule had ticks while earlier work was unfinished", "schedule ls"},
	api.ConditionDeliveryFailing:     {"Alerts have $problems", "alert ls"},
	api.ConditionQueuePaused:         {"$jobs cannot start because $queue are paused", "queue ls"},
	api.ConditionTypePaused:          {"$jobs cannot start because $type are paused", "type ls"},
	api.ConditionApprovalsPending:    {"Runs of $workflow are waiting for approval", "run ls --state running"},
}

// summary returns the condition that reports p.
func (p *problem) summary() api.Condition {
	s := p.mergeMembers()
	for _, c := range p.effects {
		s.Merged, s.Error = len(p.members)+len(p.effects), cmp.Or(s.Error, c.Error)
		if c.Severity == api.SeverityCritical {
			s.Severity = c.Severity
		}
	}
	// Describe the effects that need an action of their own.
	effects := groupBy(p.effects, func(c *api.Condition) string { return c.Kind })
	for _, c := range effects[api.ConditionAgentsOffline] {
		s.Cause, s.Fix, s.OfflineAgents = s.Cause+" "+c.Cause, c.Fix, c.OfflineAgents
	}
	if expired := effects[api.ConditionJobsExpired]; expired != nil {
		s.Cause += " " + formatTotal(expired) + " expired."
	}
	if dead := effects[api.ConditionDeadLetters]; dead != nil && s.Kind != api.ConditionScheduleFailing {
		s.Cause += " " + formatTotal(dead) + " failed permanently."
		if !strings.Contains(s.Fix, "dead retry") {
			s.Fix += " " + (&problem{members: dead, mixed: p.mixed}).mergeMembers().Fix
		}
	}
	return s
}

// mergeMembers returns a condition that describes all of p's members. It keeps only the subjects that they share.
func (p *problem) mergeMembers() api.Condition {
	first := p.members[0]
	s := *first
	if len(p.members) == 1 {
		return s
	}
	s.Merged, s.Count, s.Run = len(p.members), total(p.members), 0
	names := map[string][]string{}
	shared := subjectFields(&s)
	for _, c := range p.members {
		s.Since, s.CountIsLowerBound = min(cmp.Or(s.Since, c.Since), cmp.Or(c.Since, s.Since)), s.CountIsLowerBound || c.CountIsLowerBound
		for noun, value := range subjectFields(c) {
			if names[noun] = append(names[noun], displayName(*value)); *value != *shared[noun] {
				*shared[noun] = ""
			}
		}
	}
	text := summaryTexts[s.Kind]
	s.Cause, s.Page = p.describe(text.cause, names), Page(&s)
	s.Fix = fmt.Sprintf("List them with %s. For %s: %s", commandIn(s.Namespace, text.list), cmp.Or(first.Schedule, displayName(first.Workflow), first.Type, first.Queue, "the first"), first.Fix)
	// A failure_rate condition also leads to dead letters if its jobs have no attempts left.
	if s.Kind == api.ConditionDeadLetters || strings.HasPrefix(first.Page, "/#/dead-letters") {
		p.adviseRetry(&s, distinct(names["type"]))
	}
	return s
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
		"type": &c.Type, "queue": &c.Queue, "schedule": &c.Schedule, "workflow": &c.Workflow,
		"version": &c.PinnedVersion, "error group": &c.ErrorGroup, "deleted workflow": &c.DeletedWorkflow,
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
	switch first := p.members[0]; {
	case first.Error != "" && p.mixed:
		cause += " with various errors"
	case first.Error != "":
		cause += " with the same error"
	case reason(first) != "" && !p.mixed:
		cause += " because " + reason(first)
	}
	return cause + "."
}

// maxTypesInCommand limits the job types that a fix names.
const maxTypesInCommand = 5

// plainPhrase matches a few words that are safe in a shell command and in a filter.
var plainPhrase = lazyregexp.New(`\w{1,30}( \w{1,30}){0,3}`)

// adviseRetry sets the fix and the page of a summary of dead letters.
func (p *problem) adviseRetry(s *api.Condition, types []string) {
	phrases := append(plainPhrase().FindAllString(ErrorPattern(s.Error), -1), "")
	phrase := slices.MaxFunc(phrases, func(a, b string) int { return len(a) - len(b) })
	list, selector, filter := "dead ls", "", ""
	switch joined := strings.Join(types, ","); {
	case len(types) <= maxTypesInCommand:
		list, selector, filter = "dead ls --type "+joined, "type="+joined, term("type", joined)
	case !p.mixed && phrase != "":
		selector, filter = "text="+url.QueryEscape(phrase), term("text", phrase)
	}
	retry := retryCommand(s, selector)
	if p.mixed || selector == "" || s.Severity == api.SeverityInfo {
		retry = "dead retry --error-group GROUP" // no filter selects the jobs of one cause
	}
	s.Page = listPage(s, "dead-letters", filter+term("queue", s.Queue))
	s.Fix = fmt.Sprintf("See the errors with %s. After you fix the cause, run %s. For jobs of workflow steps, retry their runs.",
		commandIn(s.Namespace, list), commandIn(s.Namespace, retry))
}

func formatTotal(list []*api.Condition) string {
	return formatJobCount(total(list), slices.ContainsFunc(list, func(c *api.Condition) bool { return c.CountIsLowerBound }))
}

// formatNames returns a phrase such as "type a" or "9 types (a, b, c, ...)".
func formatNames(noun string, names []string) string {
	if len(names) == 1 {
		return noun + " " + names[0]
	}
	shown := names
	if len(names) > 3 {
		shown = append(names[:3:3], "...")
	}
	return textutil.FormatCount(len(names), noun) + " (" + strings.Join(shown, ", ") + ")"
}

// distinct returns the first occurrence of each name.
func distinct(names []string) (list []string) {
	seen := map[string]bool{}
	for _, name := range names {
		if !seen[name] {
			seen[name], list = true, append(list, name)
		}
	}
	return list
}

// retryCommand returns the command that retries the matching dead letters of an incident, but no older ones.
func retryCommand(c *api.Condition, filter string) string {
	if c.Queue != "" {
		filter += "&queue=" + c.Queue
	}
	return fmt.Sprintf(`dead retry --filter "%s&finished_after=%s"`, filter, min(c.Since, cmp.Or(c.NewErrorAt, c.Since)))
}
