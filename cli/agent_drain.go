package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newAgentDrainCmd(a *app) *cobra.Command {
	var wait bool
	spec := agentStopCmdSpec(a, job.StopDrain, "Take agents out of service", `

A drained agent is also cordoned: if it starts again with the same ID, it receives no jobs
until you run "orrery agent uncordon". An agent without --id starts as a new agent, which
has no cordon. Jobs that it does not finish before it stops are dispatched to other agents.

--timeout limits how long the agent waits for its running jobs. It does not limit --wait,
which keeps this command running until the agents have stopped. --wait fails if an agent is
lost before it has stopped, because its jobs may still be running.`)

	// Remember which agents the selector matched, so that --wait can wait for those agents.
	// Evaluating the selector again after the drain might give a different result.
	var selected []string
	drainSelected := spec.applyToSelected
	spec.applyToSelected = func(ctx context.Context, s *client.SelectedAgents) (*api.AgentActionResult, error) {
		result, err := drainSelected(ctx, s)
		if err == nil && !s.DryRun {
			selected = result.Agents
		}
		return result, err
	}

	cmd := newAgentActionCmd(a, spec)
	cmd.Example = `  orrery agent drain web-1 --wait
  orrery agent drain --selector group=web --timeout 10m --reason "kernel upgrade"`
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the agents have stopped, and show how many jobs remain (not limited by --timeout)")

	runDrain := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := runDrain(cmd, args); err != nil || !wait {
			return err
		}
		switch {
		case len(args) > 0:
			return a.awaitDrained(cmd.Context(), "id="+strings.Join(args, "|"), args)
		case len(selected) > 0:
			// Poll all agents, because a selector that lists every ID might be too long.
			return a.awaitDrained(cmd.Context(), "", selected)
		}
		return nil // a dry run has drained no agents
	}
	return cmd
}

// drainPollInterval is how often drain --wait checks the number of remaining jobs.
const drainPollInterval = time.Second

// awaitDrained waits until none of the agents in ids is draining. It polls the agents that match
// selector, or all agents if selector is empty.
func (a *app) awaitDrained(ctx context.Context, selector string, ids []string) error {
	ids = slices.Sorted(slices.Values(ids))
	isUnrelated := func(ag api.Agent) bool {
		_, found := slices.BinarySearch(ids, ag.ID)
		return !found
	}

	var lastProgress string
	for {
		agents, err := readCurrent(ctx, a, func() ([]api.Agent, error) { return a.client.Agents.Select(ctx, selector) })
		if err != nil {
			return err
		}

		draining, jobs, failed := countDrainingAgents(slices.DeleteFunc(agents, isUnrelated))
		if draining == 0 && len(failed) > 0 {
			return exit.Failuref("check the machines, or list their jobs with "+a.command("job ls"),
				"these agents did not finish draining: %s", strings.Join(failed, ", "))
		}
		if draining == 0 {
			a.out.PrintfUnlessJSON("all agents are drained\n")
			return nil
		}

		progress := textutil.FormatCount(draining, "agent") + " draining, " + textutil.FormatCount(jobs, "job") + " left\n"
		if progress != lastProgress {
			a.out.PrintfUnlessJSON("%s", progress)
			lastProgress = progress
		}

		if !ctxutil.Sleep(ctx, drainPollInterval) {
			return context.Cause(ctx)
		}
	}
}

// countDrainingAgents returns the number of agents that are draining, and the number of jobs that
// they hold. A disconnected agent counts, because it runs its jobs until its lease expires.
// failed describes the agents that are no longer draining but are not known to have stopped.
func countDrainingAgents(agents []api.Agent) (draining, jobs int, failed []string) {
	for _, ag := range agents {
		switch {
		case ag.Status == job.AgentLeft:
			// The agent has stopped, so its drain is complete.
		case ag.PendingStop == nil && ag.Cordoned == nil:
			failed = append(failed, ag.ID+" (uncordoned, which cancels the drain)")
		case ag.PendingStop == nil:
			// The agent is still cordoned but has no stop pending, so it has stopped and started again.
		case ag.Status == job.AgentLost:
			failed = append(failed, ag.ID+" (lost; its jobs may still be running)")
		default:
			draining++
			if ag.Load != nil {
				jobs += ag.Load.Assigned
			}
		}
	}
	return draining, jobs, failed
}

func newAgentHistoryCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "history ID",
		Short:   "Show the history of an agent",
		Example: `  orrery agent history web-1`,
		Args:    oneArg("an agent ID"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			return output.ListFormat[job.AgentChange]{
				Header: []string{"TIME", "EVENT", "DETAIL", "NODE", "BY"},
				RowCells: func(change job.AgentChange) []any {
					return []any{output.FormatAge(change.At, time.Now()), change.Event, change.Detail, change.Node, change.By}
				},
			}.Print(a.out, output.SliceSeq(a.client.Agents.History(ctx, args[0])))
		}),
	}
}
