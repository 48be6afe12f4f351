package cli

import (
	"context"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newAgentsDrainCmd(a *app) *cobra.Command {
	var wait bool
	cmd := newAgentsStopCmd(a, job.OrderDrain, "Take agents out of service", `

Drained agents are cordoned as well: a process that comes back gets no jobs until
"orrery agents uncordon". What an agent has not finished within --within, and not while it
stops either, goes to other agents.`)
	cmd.Flags().BoolVar(&wait, "wait", false, "show how many jobs are left, until the agents are gone")
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := run(cmd, args); err != nil || !wait || cmd.Flags().Changed("dry-run") {
			return err
		}
		return a.awaitDrained(cmd.Context(), args)
	}
	return cmd
}

// drainPollInterval is how often it is looked how many jobs are left.
const drainPollInterval = time.Second

// awaitDrained waits until the agents that drain are gone: those that are named, or all.
func (a *app) awaitDrained(ctx context.Context, ids []string) error {
	c, err := a.newClient()
	if err != nil {
		return err
	}
	selector := ""
	if len(ids) > 0 {
		selector = "id=" + strings.Join(ids, "|")
	}
	for before := ""; ; {
		agents, err := c.SelectAgents(ctx, selector)
		if err != nil {
			return err
		}
		left, jobs := countDraining(agents)
		if left == 0 {
			a.out.PrintfUnlessJSON("all are drained\n")
			return nil
		}
		if text := textutil.Plural(left, "agent") + " drain, with " + textutil.Plural(jobs, "job") + " left\n"; text != before {
			a.out.PrintfUnlessJSON("%s", text)
			before = text
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(drainPollInterval):
		}
	}
}

// countDraining counts the agents that are to be gone, and their jobs.
func countDraining(agents []api.Agent) (left, jobs int) {
	for _, ag := range agents {
		if ag.Order == nil || ag.Order.Action != job.OrderDrain || ag.Status.Offline() {
			continue
		}
		left++
		if ag.Load != nil {
			jobs += ag.Load.Held
		}
	}
	return left, jobs
}

func newAgentsHistoryCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "history ID",
		Short: "Show what has happened to an agent",
		Args:  requireArgCount(1, 1, "the id of an agent"),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			now := time.Now()
			return output.ListFormat[job.AgentChange]{
				Header: []string{"WHEN", "WHAT", "DETAIL", "NODE", "BY"},
				RowCells: func(change job.AgentChange) []any {
					return []any{output.FormatAge(change.At, now), change.Event, change.Detail, change.Node, change.By}
				},
			}.Print(a.out, output.SliceSeq(c.AgentHistory(ctx, args[0])))
		}),
	}
}
