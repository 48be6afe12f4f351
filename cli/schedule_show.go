package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// recentTickCount is how many history entries `schedule show` prints.
const recentTickCount = 5

func newScheduleShowCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "show NAME",
		Short:   "Show a schedule with its results and ticks",
		Example: `  orrery schedule show nightly`,
		Args:    oneArg("a schedule name"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			schedule, err := a.client.Schedules.Get(ctx, args[0])
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSON(schedule)
			}

			next, err := a.client.Schedules.NextTicks(ctx, schedule.Name, upcomingTickCount, time.Time{})
			if err != nil {
				return err
			}
			ticks, err := collectItems(a.client.Schedules.Ticks(ctx, schedule.Name, client.TickOptions{Limit: recentTickCount}))
			if err != nil {
				return err
			}
			return a.showSchedule(schedule, next, ticks)
		}),
	}
}

func (a *app) showSchedule(schedule *api.Schedule, next *api.NextTicks, ticks []*api.Tick) error {
	now := time.Now()
	template := &schedule.Template
	err := a.out.PrintFields(
		"schedule", schedule.Name,
		"description", schedule.Description,
		"command", schedule.Command,
		"host", scheduleHostText(schedule),
		"fires", schedule.Summary,
		"state", scheduleStateText(schedule, now),
		"pauses", windowsText(schedule),
		"failing", scheduleFailuresText(schedule, now),
		"succeeded", output.FormatTimestampWithAge(lastSuccessTime(schedule), now),
		"expressions", strings.Join(schedule.Expressions, "  |  "),
		"timezone", schedule.Timezone,
		"start", output.FormatTimestampWithAge(schedule.Start, now),
		"end", output.FormatTimestampWithAge(schedule.End, now),
		"exclude", strings.Join(schedule.Exclude, ", "),
		"jitter", output.DurationOrEmpty(schedule.Jitter),
		"catch-up", catchUpText(schedule.CatchUp),
		"overlap", schedule.Overlap,
		"runs as", cmp.Or(schedule.RunAs, schedule.UpdatedBy),
		"job", jobTemplateText(template),
		"resources", template.Resources.String(),
		"workflow", schedule.Workflow,
		"input", string(schedule.Input),
		"delay", output.DurationOrEmpty(template.Delay),
		"timeout", output.DurationOrEmpty(template.Timeout),
		"expires in", output.DurationOrEmpty(template.ExpiresIn),
		"retention", output.DurationOrEmpty(template.Retention),
		"tags", strings.Join(template.Tags, ", "),
		"secrets", strings.Join(template.Secrets, ", "),
		"metadata", labelsText(template.Metadata),
		"ticks", tickCountsText(schedule.Ticks),
		"queued tick", output.FormatTimestampWithAge(schedule.Queued, now),
		"unfinished", openJobsText(schedule),
		"last tick", lastTickText(schedule, now),
		"updated", output.FormatTimestampWithAge(schedule.UpdatedAt, now),
		"revision", schedule.Rev,
	)
	if err != nil {
		return err
	}

	a.out.PrintSection("payload", jobPayloadText(&job.Job{Spec: &template.Spec}))
	if len(schedule.Warnings) > 0 {
		a.out.Printf("\n")
		a.printWarnings(schedule.Warnings)
	}
	if err := a.showScheduleResults(schedule.OutcomesOrZero().Recent); err != nil {
		return err
	}

	heading := "next"
	if next.Paused && next.PausedUntil == 0 {
		heading = "next (if resumed)"
	}
	if err := a.showUpcomingTicks(heading, next.Next, now); err != nil || len(ticks) == 0 {
		return err
	}

	a.out.Printf("\nhistory\n")
	return tickListFormat().Print(a.out, output.SliceSeq(withoutRepeatedError(schedule, ticks), nil))
}

func scheduleStateText(s *api.Schedule, now time.Time) string {
	switch {
	case s.Paused:
		text := "paused for " + output.FormatAge(s.PausedAt, now)
		if s.PausedBy != "" {
			text += " by " + s.PausedBy
		}
		if s.PausedUntil != 0 {
			text += ", until " + output.FormatTimestampWithAge(s.PausedUntil, now)
		}
		if s.PauseReason != "" {
			text += ": " + s.PauseReason
		}
		return text
	case s.Overdue:
		return "overdue (see `orrery doctor`)"
	case s.State == "ended":
		return "ended (no upcoming ticks)"
	}
	return s.State
}

func catchUpText(catchUp job.CatchUp) string {
	text := catchUp.Policy.String()
	if catchUp.Policy != job.CatchUpNone {
		text += fmt.Sprintf(", up to %s late", catchUp.Window)
	}
	if catchUp.Policy == job.CatchUpAll {
		text += fmt.Sprintf(", at most %d ticks", catchUp.Max)
	}
	return text
}

func tickCountsText(counts job.TickCounts) string {
	parts := []string{fmt.Sprintf("%d fired", counts.Fired)}
	addIfAny := func(count int64, outcome string) {
		if count > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", count, outcome))
		}
	}

	addIfAny(counts.Missed, "missed")
	addIfAny(counts.Skipped, "skipped")
	addIfAny(counts.Paused, "paused")
	addIfAny(counts.Unknown, "unknown")
	return strings.Join(parts, ", ")
}

func openJobsText(s *api.Schedule) string {
	if s.Open == 0 {
		return ""
	}

	const maxShown = 5
	ids := sliceutil.Map(sliceutil.Last(s.OpenJobs, maxShown), job.ID.String)

	text := fmt.Sprintf("%s: %s", textutil.FormatCount(s.Open, scheduledWorkNoun(s.Workflow)), strings.Join(ids, ", "))
	if omitted := s.Open - int64(len(ids)); omitted > 0 {
		text += fmt.Sprintf(" and %d more", omitted)
	}
	return text
}

func lastTickText(s *api.Schedule, now time.Time) string {
	switch {
	case s.LastTick == 0 && s.LastJob == 0:
		return ""
	case s.LastTick == 0: // the schedule has created a job or run, although no tick has fired
		return scheduledWorkNoun(s.Workflow) + " " + s.LastJob.String()
	}
	return fmt.Sprintf("%s, latest %s %d", output.FormatTimestampWithAge(s.LastTick, now), scheduledWorkNoun(s.Workflow), s.LastJob)
}

// jobTemplateText summarizes the job that each tick submits. It returns "" for a schedule that
// starts workflow runs.
func jobTemplateText(t *job.Template) string {
	if t.Type == "" {
		return ""
	}
	return fmt.Sprintf("%s in queue %s, priority %d, up to %d attempts", t.Type, t.Queue, t.Priority, t.MaxAttempts)
}
