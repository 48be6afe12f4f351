package cli

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func newQueueShowCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show a queue with its job types and tenants",
		Long: `Show a queue with statistics for each job type. If its jobs have fairness keys, the tenants
are listed in the order in which they will be served.`,
		Example: `  orrery queue show email`,
		Args:    oneArg("a queue name"),
		RunE:    runEShowByName(a, a.getQueueOrWarn, a.showQueue),
	}
}

// getQueueOrWarn returns a queue. It prints a warning for an unused queue, whose name may be misspelled.
func (a *app) getQueueOrWarn(c *client.Client, ctx context.Context, name string) (*api.Queue, error) {
	q, err := c.Queues.Get(ctx, name, false)
	if err == nil && q.Unused {
		a.out.StderrPrintf("warning: there are no jobs, because %s\n", a.unknownQueueError(ctx, name))
	}
	return q, err
}

// queueLimitText describes the limit of a queue, and names the pattern that it comes from.
func queueLimitText(q *api.Queue) string {
	limit := q.Limit
	if limit == nil {
		return ""
	}

	text := (&job.Limit{Concurrency: limit.Concurrency, Rate: limit.Rate, Weight: limit.Weight}).Summary()
	if strings.HasSuffix(limit.Key, "*") {
		text += " (" + limit.Key + ")"
	}
	return text
}

func (a *app) showQueue(queue *api.Queue, now time.Time) error {
	paused, oldest := "", ""
	if queue.Paused {
		paused = pauseText(queue.PausedAt, queue.PausedBy, queue.PausedUntil, queue.Reason, now)
	}
	if queue.OldestWaitingAt != 0 {
		oldest = "since " + output.FormatTimestampWithAge(queue.OldestWaitingAt, now)
	}
	var counts job.StateCounts
	for state, n := range queue.Counts {
		counts[state] = n
	}

	err := a.out.PrintFields(
		"queue", queue.Name,
		"paused", paused,
		"limit", queueLimitText(queue),
		"backlog", strconv.FormatInt(queue.Backlog, 10),
		"jobs", stateCountsText(&counts),
		"oldest pending", oldest,
		"last minute", fmt.Sprintf("%d completed, %s", queue.CompletedLastMinute, textutil.FormatCount(queue.FailedLastMinute, "error")),
		"retention", retentionText(queue.Retention),
	)
	if err != nil {
		return err
	}

	if len(queue.Types) > 0 {
		a.out.Printf("\n")
		if err := a.showTypeStats(queue.Types, queue.OmittedTypeCount, now); err != nil {
			return err
		}
	}
	if len(queue.Tenants) == 0 {
		return nil
	}
	a.out.Printf("\n")
	return a.showTenants(queue)
}

func (a *app) showTenants(queue *api.Queue) error {
	table := a.out.NewTable("TENANT", "WEIGHT", "ACTIVE", "PENDING")
	for _, tenant := range queue.Tenants {
		name := cmp.Or(tenant.Tenant, "(none)")
		waiting := output.FormatLowerBound(tenant.Waiting, tenant.WaitingIsLowerBound)
		table.AddRow(name, tenant.Weight, tenant.Running, waiting)
	}

	if err := table.Flush(); err != nil {
		return err
	}
	if queue.OmittedTenantCount > 0 {
		a.out.StderrPrintf("%s not shown\n", textutil.FormatCount(queue.OmittedTenantCount, "tenant"))
	}
	return nil
}
