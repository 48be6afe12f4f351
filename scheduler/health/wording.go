package health

import (
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// becauseClause words the reason why a condition's jobs cannot start, with a leading space. It returns ""
// if there is none.
func becauseClause(c *api.Condition) string {
	switch c.Reason {
	case api.HealthReasonNoHandler:
		return " because no connected agent handles the type and queue"
	case api.HealthReasonAgentsOffline:
		return " because suitable agents are offline"
	case api.HealthReasonAgentsCordoned:
		return " because every suitable agent is cordoned"
	case api.HealthReasonSelectorInvalid:
		return " because the selector in requires is invalid"
	case api.HealthReasonSelectorUnmatched:
		return fmt.Sprintf(" because no connected agent matches the selector %q", c.Selector)
	case api.HealthReasonResourcesExceeded:
		if c.Resources == "" { // the jobs differ, or this is an alert, which does not store them
			return " because no connected agent has enough resources"
		}
		return " because no connected agent has the resources " + c.Resources
	case api.HealthReasonSlotsHung:
		return " because hung jobs hold the slots"
	case api.HealthReasonPaused:
		return " because dispatch is paused"
	case api.HealthReasonVersionGone:
		return " because no connected agent has the pinned version " + c.PinnedVersion
	}
	return ""
}

// withPeriod ends a sentence whose last part, such as an error message, may already have a period.
func withPeriod(text string) string { return strings.TrimSuffix(text, ".") + "." }

// setFix formats a condition's fix with job.Advisef.
func setFix(c *api.Condition, format string, args ...any) {
	advice := job.Advisef(format, args...)
	c.Fix = advice.Text
	c.FixParts = advice.Parts
}

func fixOf(c *api.Condition) job.Advice { return job.Advice{Text: c.Fix, Parts: c.FixParts} }

// command words an action for a fix. It always names the namespace, because the reader's context may
// select a different one.
func (n *namespace) command(a job.Action) job.Advice { return a.In(n.name).AsCommand() }

// Command formats a command line that has no equivalent action. Its arguments are names, which may look like flags.
func Command(namespace, verb string, names ...string) string {
	namespace = model.NamespaceName(namespace)
	args := strings.Join(names, " ")
	if strings.Contains(" "+args, " -") {
		return fmt.Sprintf("`orrery %s --namespace %s -- %s`", verb, namespace, args)
	}
	return fmt.Sprintf("`orrery %s --namespace %s`", strings.TrimSpace(verb+" "+args), namespace)
}
