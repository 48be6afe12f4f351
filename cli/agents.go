package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// selectorFlagHelp is what is said of every flag that chooses agents.
const selectorFlagHelp = "agents that fit, as in `env=prod`,group!=web,gpu_utilization<50, or an expression in CEL"

func newAgentsCmd(a *app) *cobra.Command {
	var selector string
	ls := func(cmd *cobra.Command, _ []string) error { return a.listAgents(cmd, selector) }
	cmd := asCommandGroup(&cobra.Command{
		Use:   "agents",
		Short: "List agents and how busy they are",
		Long: `List agents and how busy they are.

BUSY is how many jobs an agent executes, of how many it has slots; "+3" are three more
that wait at the agent itself. CREDIT is how many more jobs it would be given now. While
its jobs are short an agent is given some more than it has slots, so that no slot waits
for the network between two of them: the credit of an idle agent can be greater than its
slots. It is less than its slots while the agent is held back; see "orrery agents show".`,
		Example: `  orrery agents
  orrery agents --select 'env=prod,gpu_utilization<50'
  orrery agents show worker-1`,
	})
	// Alone it lists; a word that it does not know is still an error.
	unknown := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return ls(cmd, args)
		}
		err := unknown(cmd, args)
		if e, ok := errors.AsType[*exit.Error](err); ok && len(nearestCommands(cmd, args[0])) == 0 {
			e.Hint = fmt.Sprintf("`orrery agents show %s` shows an agent with this id", output.CollapseAndTruncate(args[0], 40))
		}
		return err
	}
	list := &cobra.Command{Use: "ls", Aliases: []string{"list"}, Short: "List agents", Args: noArgs(), RunE: ls}
	cmd.Flags().StringVar(&selector, "select", "", selectorFlagHelp)
	list.Flags().AddFlagSet(cmd.Flags())
	cmd.AddCommand(list, newAgentsShowCmd(a), newAgentsLabelCmd(a), newAgentsCordonCmd(a), newAgentsUncordonCmd(a),
		newAgentsStopCmd(a, job.OrderShutdown, "Have agents finish and end", ""),
		newAgentsStopCmd(a, job.OrderRestart, "Have agents finish and begin anew", `

"orrery agent" begins with the program as it is on disk then, so this is also how agents
are upgraded.`),
		newAgentsDrainCmd(a), newAgentsHistoryCmd(a), newAgentsRmCmd(a), newAgentsSendCmd(a), newAgentsListenCmd(a))
	return cmd
}

func (a *app) listAgents(cmd *cobra.Command, selector string) error {
	c, err := a.newClient()
	if err != nil {
		return err
	}
	empty := "no agent has connected yet; `orrery agent` starts one"
	if selector != "" {
		empty = "no agent fits"
	}
	agents, err := c.SelectAgents(cmd.Context(), selector)
	now := time.Now()
	err = output.ListFormat[api.Agent]{
		Header: []string{"ID", "NAME", "GROUP", "STATUS", "BUSY", "CREDIT", "QUEUES", "TYPES", "SINCE"},
		RowCells: func(ag api.Agent) []any {
			return []any{
				ag.ID, ag.Name, ag.Group, agentStatusText(ag), slotUsageText(ag), agentCreditText(ag), strings.Join(ag.Queues, ","),
				strings.Join(capabilityNames(ag), ","), output.FormatAge(agentStatusSince(ag), now),
			}
		},
		EmptyMessage: empty,
	}.Print(a.out, output.SliceSeq(agents, err))
	if err == nil && !a.out.JSONMode {
		a.warnOutdatedHandlers(agents)
	}
	return err
}

// warnOutdatedHandlers names the agents that handle a type in an older version than others.
func (a *app) warnOutdatedHandlers(agents []api.Agent) {
	by := make(map[string][]string)
	for i := range agents {
		for _, t := range agents[i].OutdatedTypes {
			text := fmt.Sprintf("%s is %s at", t.Type, t.Newest)
			by[text] = append(by[text], fmt.Sprintf("%s (%s)", agents[i].ID, cmp.Or(t.Version, "no version")))
		}
	}
	for _, text := range slices.Sorted(maps.Keys(by)) {
		const maxShown = 5
		ids, more := by[text], ""
		if len(ids) > maxShown {
			ids, more = ids[:maxShown], fmt.Sprintf(" and %d more", len(ids)-maxShown)
		}
		a.out.StderrPrintf("%s others, and older at %s%s\n", text, strings.Join(ids, ", "), more)
	}
}

// outdatedHandlersText is what an agent handles in an older version than others.
func outdatedHandlersText(ag api.Agent) string {
	var parts []string
	for _, t := range ag.OutdatedTypes {
		parts = append(parts, fmt.Sprintf("%s %s, others have %s", t.Type, cmp.Or(t.Version, "without a version"), t.Newest))
	}
	return strings.Join(parts, "; ")
}

func newAgentsShowCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "show ID",
		Short: "Show an agent",
		Args:  requireArgCount(1, 1, "the id of an agent"),
		RunE:  runEShowByName(a, (*client.Client).Agent, a.showAgent),
	}
}

func (a *app) showAgent(ag *api.Agent, now time.Time) error {
	return a.out.PrintFields(
		"agent", ag.ID, "name", ag.Name, "group", ag.Group, "status", agentStatusText(*ag), "busy", slotUsageText(*ag), "credit", agentCreditText(*ag),
		"held back", agentThrottleText(*ag, now),
		"cordoned", cordonText(ag.Cordoned), "order", agentStopRequestText(ag.Order),
		"labels", labelsText(ag.Labels), "server's labels", labelsText(ag.ServerLabels), "queues", strings.Join(ag.Queues, ", "), "types", strings.Join(capabilityNames(*ag), ", "), "behind", outdatedHandlersText(*ag),
		"version", ag.Version, "node", ag.Node, "session", ag.Session,
		"first seen", output.FormatTimestampWithAge(ag.FirstSeenAt, now), "connected", output.FormatTimestampWithAge(ag.ConnectedAt, now),
		"disconnected", output.FormatTimestampWithAge(ag.DisconnectedAt, now), "gauges", gaugesText(ag.Load),
	)
}

func slotUsageText(ag api.Agent) string {
	if ag.Load == nil {
		return fmt.Sprintf("-/%d", ag.Slots)
	}
	text := fmt.Sprintf("%d/%d", ag.Load.Held-ag.Load.Waiting, ag.Slots)
	if ag.Load.Waiting > 0 {
		text += fmt.Sprintf(" +%d", ag.Load.Waiting)
	}
	return text
}

// agentStatusText is the agent's status, and whether it is held back.
func agentStatusText(ag api.Agent) string {
	switch {
	case ag.Order != nil && !ag.Status.Offline():
		return job.AgentDraining.String() + ", " + ag.Order.Action.String()
	case ag.Order != nil:
		return ag.Status.String() + ", " + ag.Order.Action.String()
	case ag.Cordoned != nil:
		return ag.Status.String() + ", cordoned"
	}
	if ag.Load != nil && ag.Load.HeldBack != nil {
		return ag.Status.String() + ", held back"
	}
	return ag.Status.String()
}

func cordonText(p *job.Pause) string {
	if p == nil {
		return ""
	}
	return withActorAndReason("since "+p.At.String()+untilSuffix(p.Until), p.By, p.Reason)
}

func agentStopRequestText(o *job.Order) string {
	if o == nil {
		return ""
	}
	return withActorAndReason(o.Action.String()+", since "+o.At.String(), o.By, o.Reason)
}

func withActorAndReason(text, by, reason string) string {
	if by != "" {
		text += " by " + by
	}
	if reason != "" {
		text += ": " + reason
	}
	return text
}

// agentCreditText is how many more jobs the agent would be given now.
func agentCreditText(ag api.Agent) string {
	if ag.Load == nil {
		return ""
	}
	return strconv.Itoa(ag.Load.Credit)
}

// agentThrottleText says why an agent gets less than it has slots.
func agentThrottleText(ag api.Agent, now time.Time) string {
	if ag.Load == nil || ag.Load.HeldBack == nil {
		return ""
	}
	h := ag.Load.HeldBack
	description := map[string]string{
		"unacknowledged": "it does not acknowledge what it is given",
		"rejected":       "it rejects what it is given",
		"lost":           "it loses what it is given",
	}[h.Reason]
	text := fmt.Sprintf("%s: %d jobs in a row; ", cmp.Or(description, h.Reason), h.Failures)
	if h.Until != 0 {
		return text + fmt.Sprintf("tried again %s", output.FormatTimestampWithAge(h.Until, now))
	}
	return text + fmt.Sprintf("it gets %d at once beside what it executes", h.Window)
}

func capabilityNames(ag api.Agent) []string {
	names := make([]string, len(ag.Capabilities))
	for i, c := range ag.Capabilities {
		if names[i] = c.Type; c.Version != "" {
			names[i] += "@" + c.Version
		}
	}
	return names
}

// agentStatusSince is when the agent came into the status that it has.
func agentStatusSince(ag api.Agent) job.Time {
	if ag.Status == job.AgentReady || ag.Status == job.AgentDraining || ag.DisconnectedAt == 0 {
		return ag.ConnectedAt
	}
	return ag.DisconnectedAt
}

func gaugesText(l *api.AgentLoad) string {
	if l == nil {
		return ""
	}
	parts := make([]string, 0, len(l.Gauges))
	for k, v := range l.Gauges {
		parts = append(parts, fmt.Sprintf("%s=%g", k, v))
	}
	slices.Sort(parts)
	return strings.Join(parts, ", ")
}
