package schedules

import (
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/cron"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// tickDecider decides what happens to each due tick of one schedule. The result depends only on the
// tickDecider's fields.
type tickDecider struct {
	schedule *model.Schedule
	cronRule *cron.Rule
	now      job.Time

	commands []command.Command
	// tickCursor predicts the schedule's cursor after the commands collected so far are applied. It
	// is zero until the first tick is added.
	tickCursor job.Time
}

// decide returns the commands to propose, in order, or nil if nothing is due. It may stop before it
// has handled every due tick. The schedule then stays due, and a later pass handles the remaining
// ticks.
func (d *tickDecider) decide() []command.Command {
	row := d.schedule
	if row.Paused {
		if row.PausedUntil != 0 && row.PausedUntil <= d.now {
			d.addCommand(&command.PauseSchedule{Name: row.Name, ExpectedRev: row.Rev})
		}
		return d.commands
	}

	progress := due.Progress{Cursor: row.TickCursor, ResumedAt: row.LastResumedAt, UnknownThrough: row.UnknownThrough}
	for _, tick := range due.DecideTicks(row.Public(), d.cronRule, progress, d.now) {
		exclusive := tick.Action.Fires() && row.Overlap != job.OverlapAllow
		if exclusive && row.Open > 0 {
			d.applyOverlapPolicy(tick.Planned)
		} else {
			d.addTick(&command.RecordTick{
				Planned:           tick.Planned,
				LastPlanned:       tick.Through,
				Count:             tick.Count,
				CountIsLowerBound: tick.CountIsLowerBound,
				Action:            tick.Action,
				Reason:            tick.Reason,
			})
		}

		// This tick's outcome determines whether the later ticks overlap, so leave them to a later pass.
		if exclusive {
			break
		}
	}
	return d.commands
}

// applyOverlapPolicy decides what to do with a tick that is due while the schedule's earlier jobs
// or runs are still unfinished.
func (d *tickDecider) applyOverlapPolicy(planned job.Time) {
	row := d.schedule
	switch {
	case row.Overlap == job.OverlapSkip:
		d.addTick(&command.RecordTick{
			Planned: planned,
			Action:  job.TickSkipped,
			Reason:  d.describeOpenJobs() + " not finished",
		})
	case row.Overlap == job.OverlapQueueOne && row.Queued != 0:
		d.addTick(&command.RecordTick{
			Planned: planned,
			Action:  job.TickSkipped,
			Reason:  "the tick planned for " + row.Queued.String() + " is already queued",
		})
	case row.Overlap == job.OverlapCancelRunning:
		// Queue the tick first, and then cancel the jobs in progress. The state machine fires a
		// queued tick when the schedule's last unfinished job ends. A cancellation can end a job
		// immediately, so the tick must already be in the queue.
		d.addTick(&command.RecordTick{
			Planned: planned,
			Action:  job.TickQueued,
			Reason:  "waiting because " + d.describeOpenJobs() + " not finished; cancellation was requested",
		})
		for _, id := range listedInProgress(row) {
			d.addCommand(&command.Cancel{Job: id, Reason: replacedByTickReason(row)})
		}
	default:
		d.addTick(&command.RecordTick{
			Planned: planned,
			Action:  job.TickQueued,
			Reason:  "waiting because " + d.describeOpenJobs() + " not finished",
		})
	}
}

// describeOpenJobs returns the subject and verb of a sentence about the schedule's unfinished jobs,
// such as "job 4 has" or "jobs 4, 5 have".
func (d *tickDecider) describeOpenJobs() string {
	row := d.schedule
	const most = 3
	names := sliceutil.Map(sliceutil.Last(row.OpenJobs, most), job.ID.String)
	text := strings.Join(names, ", ")

	noun := "job"
	if row.Workflow != "" {
		noun = "run"
	}

	unnamed := row.Open - int64(len(names))
	switch {
	case len(names) == 0:
		return fmt.Sprintf("%d older %ss have", unnamed, noun)
	case unnamed > 0:
		return fmt.Sprintf("%ss %s and %d more have", noun, text, unnamed)
	case len(names) == 1:
		return noun + " " + text + " has"
	}
	return noun + "s " + text + " have"
}

// addTick fills in the fields common to all ticks, and appends c to the commands. Each tick requires the
// cursor that the previous tick leaves behind, so that it cannot be applied if that tick was rejected.
func (d *tickDecider) addTick(c *command.RecordTick) {
	c.Schedule = d.schedule.Name
	c.ScheduleRev = d.schedule.Rev
	c.Count = max(1, c.Count)
	c.RequiredCursor = d.tickCursor
	d.tickCursor = max(c.Planned, c.LastPlanned)
	c.NextTickAt = due.NextTick(d.cronRule, d.tickCursor)
	d.addCommand(c)
}

func (d *tickDecider) addCommand(c command.Command) { d.commands = append(d.commands, c) }
