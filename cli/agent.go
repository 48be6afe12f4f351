package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// selectorFlagHelp is the usage text of every --selector flag.
const selectorFlagHelp = "select agents with a `selector` such as env=prod,group!=web,cpu<0.5, or a CEL expression"

func newAgentCmd(a *app) *cobra.Command {
	cmd := asCommandGroup(&cobra.Command{Use: "agent", Short: "Start, list and manage the workers that run jobs"},
		newAgentStartCmd(a), newAgentReadyCmd(a), newAgentLsCmd(a), newAgentShowCmd(a),
		newAgentLabelCmd(a), newAgentCordonCmd(a), newAgentUncordonCmd(a),
		newAgentStopCmd(a, job.StopShutdown, "Shut down agents after their jobs finish", ""),
		newAgentStopCmd(a, job.StopRestart, "Restart agents after their jobs finish", `

An agent started with "orrery agent start" restarts from the executable that is on disk at
that time, so you can use this command to upgrade agents.`),
		newAgentDrainCmd(a), newAgentHistoryCmd(a), newAgentRmCmd(a), newAgentSendCmd(a), newAgentListenCmd(a),
		newJoinTokenCmd(a), newEnrollmentCmd(a))

	// Other command groups print their help and succeed if they get no subcommand. This one fails instead,
	// because a service that runs `orrery agent` without "start" would otherwise appear to have succeeded.
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args) == 0 {
			return exit.Usagef("`orrery agent` needs a subcommand").
				WithHint("to run an agent, use " + a.command("agent start") + "; `orrery agent --help` lists the other commands")
		}
		return nil
	}
	return cmd
}

func newAgentLsCmd(a *app) *cobra.Command {
	var selector string
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List agents and their load",
		Long: `List agents and their load.

BUSY shows running jobs and slots. For example, "2/4 +3" means that 2 of 4 slots are in
use and 3 more jobs are waiting on the agent.`,
		Example: `  orrery agent ls --selector 'env=prod,cpu<0.5'`,
		Args:    noArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.listAgents(cmd, selector) },
	}
	cmd.Flags().StringVar(&selector, "selector", "", selectorFlagHelp)
	return cmd
}

func (a *app) listAgents(cmd *cobra.Command, selector string) error {
	empty := "no agents have connected yet; start one with " + a.command("agent start")
	if selector != "" {
		empty = "no agents match the selector"
	}

	agents, err := a.client.Agents.Select(cmd.Context(), selector) // Print returns this error
	now := time.Now()
	header := []string{"ID", "NAME", "GROUP", "STATUS", "BUSY", "QUEUES", "TYPES", "VERSION", "SINCE"}
	resourcesColumn := slices.Index(header, "BUSY") + 1
	showsResources := slices.ContainsFunc(agents, func(ag api.Agent) bool { return resourceUsageText(ag) != "" })
	if showsResources {
		header = slices.Insert(header, resourcesColumn, "RESOURCES")
	}

	err = output.ListFormat[api.Agent]{
		Header: header,
		RowCells: func(ag api.Agent) []any {
			cells := []any{
				ag.ID, ag.Name, ag.Group, agentStatusText(ag), slotUsageText(ag), strings.Join(ag.Queues, ","),
				agentTypesText(ag), ag.Version, output.FormatAge(agentStatusSince(ag), now),
			}
			if showsResources {
				cells = slices.Insert(cells, resourcesColumn, any(resourceUsageText(ag)))
			}
			return cells
		},
		EmptyMessage: empty,
	}.Print(a.out, output.SliceSeq(agents, err))

	if err == nil && !a.out.JSONMode {
		a.warnOutdatedHandlers(agents)
	}
	return err
}

// warnOutdatedHandlers warns about agents with outdated handlers. A handler is outdated if another
// agent has a newer handler for the same job type.
func (a *app) warnOutdatedHandlers(agents []api.Agent) {
	agentsByHandler := make(map[string][]string)
	for i := range agents {
		for _, outdated := range agents[i].OutdatedTypes {
			handler := fmt.Sprintf("%s is version %s", outdated.Type, outdated.Newest)
			label := fmt.Sprintf("%s (%s)", agents[i].ID, cmp.Or(outdated.Version, "no version"))
			agentsByHandler[handler] = append(agentsByHandler[handler], label)
		}
	}

	for _, handler := range slices.Sorted(maps.Keys(agentsByHandler)) {
		const maxShown = 5
		labels := agentsByHandler[handler]
		more := ""
		if len(labels) > maxShown {
			more = fmt.Sprintf(" and %d more", len(labels)-maxShown)
			labels = labels[:maxShown]
		}
		a.out.StderrPrintf("warning: the newest handler for %s; older versions run on %s%s\n", handler, strings.Join(labels, ", "), more)
	}
}

// outdatedHandlersText lists the outdated handlers of ag. A handler is outdated if another agent
// has a newer version.
func outdatedHandlersText(ag api.Agent) string {
	var parts []string
	for _, t := range ag.OutdatedTypes {
		parts = append(parts, fmt.Sprintf("%s %s (newest is %s)", t.Type, cmp.Or(t.Version, "without a version"), t.Newest))
	}
	return strings.Join(parts, "; ")
}

func newAgentShowCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "show ID",
		Short:   "Show an agent's status, load and labels",
		Example: `  orrery agent show web-1`,
		Args:    oneArg("an agent ID"),
		RunE:    runEShowByName(a, (*client.AgentsService).Get, a.showAgent),
	}
}

func (a *app) showAgent(ag *api.Agent, now time.Time) error {
	return a.out.PrintFields(
		"agent", ag.ID,
		"name", ag.Name,
		"group", ag.Group,
		"status", agentStatusText(*ag),
		"busy", slotUsageText(*ag),
		"resources", resourceUsageText(*ag),
		"credit", agentCreditText(*ag),
		"backoff", agentBackoffText(*ag, now),
		"problems", handlerProblemsText(ag.Load),
		"cordoned", cordonText(ag.Cordoned),
		"pending stop", pendingStopText(ag.PendingStop),
		"labels", labelsText(ag.Labels),
		"server labels", labelsText(ag.ServerLabels),
		"queues", strings.Join(ag.Queues, ", "),
		"types", strings.Join(capabilityNames(*ag), ", "),
		"outdated types", outdatedHandlersText(*ag),
		"version", ag.Version,
		"system", ag.System,
		"address", ag.Address,
		"node", ag.Node,
		"session", ag.Session,
		"first seen", output.FormatTimestampWithAge(ag.FirstSeenAt, now),
		"connected", output.FormatTimestampWithAge(ag.ConnectedAt, now),
		"disconnected", output.FormatTimestampWithAge(ag.DisconnectedAt, now),
		"gauges", gaugesText(ag.Load),
	)
}

func slotUsageText(ag api.Agent) string {
	if ag.Load == nil {
		return fmt.Sprintf("-/%d", ag.Slots)
	}
	text := fmt.Sprintf("%d/%d", ag.Load.BusySlots(), ag.Slots)
	if ag.Load.Waiting > 0 {
		text += fmt.Sprintf(" +%d", ag.Load.Waiting)
	}
	return text
}

// resourceUsageText returns the units in use of each of the agent's resources, such as "gpu 3/4 (1 held)".
func resourceUsageText(ag api.Agent) string {
	var parts []string
	if ag.Load == nil {
		for _, r := range ag.Resources {
			parts = append(parts, fmt.Sprintf("%s -/%d", r.Name, r.Units))
		}
		return strings.Join(parts, ", ")
	}

	for _, r := range ag.Load.Resources {
		text := fmt.Sprintf("%s %d/%d", r.Name, r.Used, r.Units)
		if r.Held > 0 {
			text += fmt.Sprintf(" (%d held)", r.Held)
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, ", ")
}

// agentStatusText returns the agent's status. The text also says whether the agent has been asked
// to stop, is cordoned or is in backoff.
func agentStatusText(ag api.Agent) string {
	switch {
	case ag.PendingStop != nil && !ag.Status.Offline():
		return job.AgentDraining.String() + ", " + ag.PendingStop.Action.String()
	case ag.PendingStop != nil:
		return ag.Status.String() + ", " + ag.PendingStop.Action.String()
	case ag.PinnedOnly:
		return ag.Status.String() + ", pinned jobs only"
	case ag.Cordoned != nil:
		return ag.Status.String() + ", cordoned"
	case ag.Load != nil && ag.Load.Backoff != nil:
		return ag.Status.String() + ", in backoff"
	}
	return ag.Status.String()
}

func cordonText(cordon *job.Pause) string {
	if cordon == nil {
		return ""
	}
	return withActorAndReason("since "+cordon.At.String()+untilSuffix(cordon.Until), cordon.By, cordon.Reason)
}

func pendingStopText(stop *job.PendingStop) string {
	if stop == nil {
		return ""
	}
	return withActorAndReason(stop.Action.String()+", since "+stop.At.String(), stop.By, stop.Reason)
}

func withActorAndReason(text, actor, reason string) string {
	if actor != "" {
		text += " by " + actor
	}
	if reason != "" {
		text += ": " + reason
	}
	return text
}

func agentCreditText(ag api.Agent) string {
	if ag.Load == nil {
		return ""
	}
	return strconv.Itoa(ag.Load.Credit)
}

// agentBackoffText describes why dispatch to the agent is in backoff. It returns "" if there is no
// backoff.
func agentBackoffText(ag api.Agent, now time.Time) string {
	if ag.Load == nil || ag.Load.Backoff == nil {
		return ""
	}

	backoff := ag.Load.Backoff
	description := map[string]string{
		"unacknowledged": "dispatches were not acknowledged",
		"rejected":       "dispatches were rejected",
		"lost":           "dispatched jobs were lost",
	}[backoff.Reason]

	text := fmt.Sprintf("%s (%d in a row); ", cmp.Or(description, backoff.Reason), backoff.Failures)
	if backoff.Until != 0 {
		return text + fmt.Sprintf("next dispatch at %s", output.FormatTimestampWithAge(backoff.Until, now))
	}
	return text + fmt.Sprintf("dispatches in flight are limited to %d, not counting running jobs", backoff.Window)
}

func handlerProblemsText(load *api.AgentLoad) string {
	if load == nil {
		return ""
	}
	var parts []string
	for _, h := range load.Handlers {
		if h.NotReady {
			parts = append(parts, h.Type+" is not ready: "+h.Cause)
		}
	}
	return strings.Join(parts, "; ")
}

// agentTypesText lists the job types of ag for a table, or counts them if the list is too wide.
func agentTypesText(ag api.Agent) string {
	const maxWidth = 80
	names := capabilityNames(ag)
	if text := strings.Join(names, ","); len(text) <= maxWidth || len(names) == 1 {
		return text
	}
	return fmt.Sprintf("%d types", len(names))
}

func capabilityNames(ag api.Agent) []string {
	names := make([]string, len(ag.Capabilities))
	for i, c := range ag.Capabilities {
		names[i] = c.Type
		if c.Version != "" {
			names[i] += "@" + c.Version
		}
	}
	return names
}

// agentStatusSince returns the time when the agent connected. If the agent is offline, it returns
// the time when the agent disconnected.
func agentStatusSince(ag api.Agent) job.Time {
	if ag.Status == job.AgentReady || ag.Status == job.AgentDraining || ag.DisconnectedAt == 0 {
		return ag.ConnectedAt
	}
	return ag.DisconnectedAt
}

func gaugesText(load *api.AgentLoad) string {
	if load == nil {
		return ""
	}
	parts := make([]string, 0, len(load.Gauges))
	for k, v := range load.Gauges {
		parts = append(parts, fmt.Sprintf("%s=%g", k, v))
	}
	slices.Sort(parts)
	return strings.Join(parts, ", ")
}
