package cli

import (
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

func newQueueShowCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show a queue with its job types and tenants",
		Long: `Show a queue with statistics for each job type. If its jobs have fairness keys, the tenants
are listed in the order in which they will be served.`,
		Example: `  orrery queue show email`,
		Args:    oneArg("a queue name"),
		RunE:    runEShowByName(a, a.findQueue, a.showQueue),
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
