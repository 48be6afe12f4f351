package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newQueueCmd(a *app) *cobra.Command {
	cmd := asCommandGroup(&cobra.Command{
		Use:     "queue",
		Aliases: []string{"queues"},
		Short:   "Inspect, pause and manage queues",
	})
	cmd.AddCommand(newQueueLsCmd(a), newQueueShowCmd(a), newQueuePauseCmd(a), newQueueResumeCmd(a), newQueueRetentionCmd(a), newQueueRmCmd(a))
	return cmd
}

func newQueueLsCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "ls",
		Aliases: []string{"list"},
		Short:   "List queues with their job counts",
		Args:    noArgs(),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			return output.ListFormat[api.Queue]{
				Header: []string{"QUEUE", "SCHEDULED", "PENDING", "ACTIVE", "COMPLETED", "DEAD", "OTHER", "OLDEST", "DONE/MIN", "PAUSED"},
				RowCells: func(q api.Queue) []any {
					now := time.Now()
					n := q.Counts
					paused := ""
					if q.Paused {
						paused = pauseText(q.PausedAt, q.PausedBy, q.PausedUntil, q.Reason, now)
					}
					return []any{
						q.Name, n[job.Scheduled], n[job.Pending], n[job.Dispatched] + n[job.Running], n[job.Completed],
						n[job.Failed] + n[job.TimedOut], n[job.Cancelled] + n[job.Expired],
						output.FormatAge(q.OldestWaitingAt, now), q.CompletedLastMinute, paused,
					}
				},
				EmptyMessage: "no queues yet; a queue is created when the first job is submitted to it",
			}.Print(a.out, output.SliceSeq(c.Queues(ctx)))
		}),
	}
}

func newQueuePauseCmd(a *app) *cobra.Command {
	var f pauseFlags
	cmd := &cobra.Command{
		Use:   "pause NAME...",
		Short: "Stop dispatching jobs from queues; running jobs continue",
		Example: `  orrery queue pause email --reason "provider is down"
  orrery queue pause email --for 2h`,
		Args: requireArgCount(1, -1, "one or more queue names"),
		RunE: func(cmd *cobra.Command, args []string) error {
			until, err := f.resumeTime()
			if err != nil {
				return err
			}
			c, err := a.newClient()
			if err != nil {
				return err
			}
			for _, name := range args {
				before, err := unknownQueueText(cmd.Context(), c, name)
				if err != nil {
					return err
				}
				if err := c.PauseQueueUntil(cmd.Context(), name, f.reason, until); err != nil {
					return err
				}
				a.out.PrintfUnlessJSON("queue %s is paused%s\n", name, untilSuffix(job.TimeOf(until)))
				if before != "" {
					a.out.StderrPrintf("warning: the pause applies only to future jobs, because %s\n", before)
				}
			}
			return nil
		},
	}
	f.register(cmd, "queue")
	return cmd
}

func newQueueResumeCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "resume NAME...",
		Short:   "Resume dispatching jobs from queues",
		Example: `  orrery queue resume email`,
		Args:    requireArgCount(1, -1, "one or more queue names"),
		RunE: a.runEForEachName("queue %s resumed\n", func(c *client.Client, ctx context.Context, name string) error {
			if err := checkQueueExists(ctx, c, name); err != nil {
				return err
			}
			return c.ResumeQueue(ctx, name)
		}),
	}
}

func newQueueRmCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "rm NAME...",
		Aliases: []string{"delete"},
		Short:   "Delete empty queues",
		Long: `Delete queues that have no unfinished jobs and no dead letters. A deleted queue disappears
from lists and metrics, and any pause on it is removed. Its completed, cancelled and expired
jobs are kept until their retention period ends.

Submitting a job to a deleted queue creates the queue again.`,
		Example: `  orrery queue rm import-2024`,
		Args:    requireArgCount(1, -1, "one or more queue names"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return forEachWithClient(cmd.Context(), a, args, a.removeQueue)
		},
	}
}

// removeQueue deletes a queue. It prints a warning if a schedule will recreate the queue.
func (a *app) removeQueue(ctx context.Context, c *client.Client, name string) error {
	err := c.DeleteQueue(ctx, name)
	if errors.Is(err, job.ErrQueueNotFound) {
		if err := checkQueueExists(ctx, c, name); err != nil {
			return err
		}
	}
	if err != nil {
		return err
	}
	a.out.PrintfUnlessJSON("queue %s deleted\n", name)
	for s, err := range c.Schedules(ctx, client.ScheduleOptions{Queues: []string{name}, States: []string{"active", "paused"}}) {
		if err != nil {
			return fmt.Errorf("the queue was deleted, but this command could not check whether any schedule still uses the queue: %w", err)
		}
		a.out.StderrPrintf("warning: schedule %s will recreate the queue with its next job\n", s.Name)
	}
	return nil
}

// unknownQueueText returns "" if the queue exists. Otherwise, it returns a message that the queue
// does not exist. If another queue has a similar name, the message suggests that name.
func unknownQueueText(ctx context.Context, c *client.Client, name string) (string, error) {
	_, err := c.Queue(ctx, name, false)
	if !errors.Is(err, job.ErrQueueNotFound) {
		return "", err
	}
	queues, err := c.Queues(ctx)
	if err != nil {
		return "", err
	}
	known := make([]string, len(queues))
	for i := range queues {
		known[i] = queues[i].Name
	}
	return fmt.Sprintf("queue %s does not exist%s", name, textutil.DidYouMean(name, known)), nil
}

// checkQueueExists returns an error if the queue does not exist.
func checkQueueExists(ctx context.Context, c *client.Client, name string) error {
	unknown, err := unknownQueueText(ctx, c, name)
	if err != nil || unknown == "" {
		return err
	}
	return exit.Failuref("run `orrery queue ls` to list the queues", "%s", unknown)
}
