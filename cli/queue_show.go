package cli

import (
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
	l := q.Limit
	if l == nil {
		return ""
	}

	text := (&job.Limit{Concurrency: l.Concurrency, Rate: l.Rate, Weight: l.Weight}).Summary()
	if strings.HasSuffix(l.Key, "*") {
		text += " (" + l.Key + ")"
	}
	return text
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
		"limit", queueLimitText(q),
		"backlog", strconv.FormatInt(q.Backlog, 10),
		"jobs", stateCountsText(&counts),
		"oldest pending", oldest,
		"last minute", fmt.Sprintf("%d completed, %s", q.CompletedLastMinute, textutil.FormatCount(q.FailedLastMinute, "error")),
		"retention", retentionText(q.Retention),
	)
	if err != nil {
		return err
	}
	if len(q.Types) > 0 {
		a.out.Printf("\n")
		if err := a.showTypeStats(q.Types, q.OmittedTypeCount, now); err != nil {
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
