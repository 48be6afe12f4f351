package cli

import (
	"io"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newStatsCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "stats",
		Short: "Show by type how much waits, how long, and how much gets done",
		Args:  noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.newClient()
			if err != nil {
				return err
			}
			s, err := c.Stats(cmd.Context())
			switch {
			case err != nil:
				return err
			case a.json:
				return a.printJSON(s)
			}
			return a.showStats(s, time.Now())
		},
	}
}

func (a *app) showStats(s *client.Stats, now time.Time) error {
	all := client.TypeStats{Type: "(all)", Counts: s.Counts, Flow: s.Flow}
	return a.showTypeStats(s.Types, s.MoreTypes, &all, now)
}

// showTypeStats shows how types of jobs stand, with their sum unless all is nil.
func (a *app) showTypeStats(types []client.TypeStats, more int, all *client.TypeStats, now time.Time) error {
	if all != nil {
		types = append(slices.Clip(types), *all)
	}
	if err := typeStatsTable(a.out, types, now).flush(); err != nil {
		return err
	}
	if more > 0 {
		a.notef("and %s with less to do\n", pluralize(more, "type"))
	}
	return nil
}

func typeStatsTable(w io.Writer, types []client.TypeStats, now time.Time) *table {
	t := newTable(w, "TYPE", "SCHEDULED", "PENDING", "OLDEST", "ACTIVE", "DONE/MIN", "FAILED/MIN", "DEAD")
	for _, x := range types {
		n := x.Counts
		t.addRow(x.Type, n[job.Scheduled], n[job.Pending], formatAge(x.OldestWaitingAt, now), n[job.Dispatched]+n[job.Running],
			x.CompletedLastMinute, x.FailedLastMinute, n[job.Failed]+n[job.TimedOut])
	}
	return t
}
