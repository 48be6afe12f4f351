package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newQueueShowCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show a queue with its job types and tenants",
		Long: `Show a queue with statistics for each job type. If its jobs have fairness keys, the tenants
are listed in the order in which they will be served.`,
		Example: `  orrery queue show email`,
		Args:    requireArgCount(1, 1, "a queue name"),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if err := checkQueueExists(ctx, c, args[0]); err != nil {
				return err
			}
			q, err := c.Queue(ctx, args[0], false)
			switch {
			case err != nil:
				return err
			case a.out.JSONMode:
				return a.out.PrintJSON(q)
			}
			return a.showQueue(q, time.Now())
		}),
	}
}

func (a *app) showQueue(q *api.Queue, now time.Time) error {
	paused, oldest := "", ""
	if q.Paused {
		paused = pauseText(q.PausedAt, q.PausedBy, q.PausedUntil, q.Reason, now)
	}
	if q.OldestWaitingAt != 0 {
		oldest = "since " + output.FormatTimestampWithAge(q.OldestWaitingAt, now)
	}
	var counts job.StateCounts
	for state, n := range q.Counts {
		counts[state] = n
	}
	err := a.out.PrintFields(
		"queue", q.Name,
		"paused", paused,
		"jobs", stateCountsText(&counts),
		"oldest waiting", oldest,
		"last minute", fmt.Sprintf("%d completed, %d failed", q.CompletedLastMinute, q.FailedLastMinute),
		"retention", retentionText(q.Retention),
	)
	if err != nil {
		return err
	}
	if len(q.Types) > 0 {
		a.out.Printf("\n")
		if err := a.showTypeStats(q.Types, q.OmittedTypeCount, nil, now); err != nil {
			return err
		}
	}
	if len(q.Tenants) == 0 {
		return nil
	}
	a.out.Printf("\n")
	t := a.out.NewTable("TENANT", "WEIGHT", "ACTIVE", "PENDING")
	for _, s := range q.Tenants {
		name, waiting := s.Tenant, fmt.Sprint(s.Waiting)
		if name == "" {
			name = "(none)"
		}
		if s.WaitingIsLowerBound {
			waiting += "+"
		}
		t.AddRow(name, s.Weight, s.Running, waiting)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if q.OmittedTenantCount > 0 {
		a.out.StderrPrintf("%s not shown\n", textutil.FormatCount(q.OmittedTenantCount, "tenant"))
	}
	return nil
}
