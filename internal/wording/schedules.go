package wording

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
)

var schedulesCatalog = map[*fact.Code]message{
	fact.BackfillNotUnique: {
		text: "schedule {schedule} creates unique jobs, so only one tick can be backfilled at a time",
		hint: "backfill the ticks one by one, or remove unique from the job template",
	},
	fact.DuplicateTick:        {text: "job {job} has the same unique key"},
	fact.PausedWhileQueued:    {text: "the schedule was paused while the tick was queued"},
	fact.PreviousJobsFinished: {text: "the previous jobs have finished"},
	fact.ScheduleBacklogFull: {
		text: "schedule {schedule} would have {count} jobs or runs that await their turn, and the limit is {limit}",
		hint: "wait for some of them to finish, or cancel them",
	},
	fact.ScheduleDeletedBeforeTurn: {text: "schedule {schedule} was deleted before its earlier work finished"},
	fact.ScheduleRerouted:          {text: "resubmitted because the job type, queue or agent selector of schedule {schedule} changed"},
	fact.ScheduleHasBacklog: {
		text: "cannot delete schedule {schedule} while {count} of its jobs or runs await their turn",
		hint: "cancel them first, or pause the schedule until they have finished",
	},
	fact.ScheduleHasOpenJobs: {text: "schedule {schedule} has {count} unfinished jobs"},
	fact.ScheduleIdentityDenied: {
		text: "{cause}",
		hint: "the schedule runs as that identity; restore its role, or set the schedule's run_as field to another identity",
	},
	fact.ScheduleNotFound:     {text: job.ErrScheduleNotFound.Message},
	fact.ScheduleRewound:      {text: "rewound, because the clock was set back"},
	fact.TargetChanged:        {text: "the schedule's target changed while the tick was queued"},
	fact.TickCount:            {text: "<{more|if}at least >{count} tick{count|s}"},
	fact.TickDecided:          {text: "schedule {schedule} has already processed its ticks up to {cursor}"},
	fact.TickOutOfOrder:       {text: "schedule {schedule} has unprocessed ticks before {planned}"},
	fact.TickProcessedEarly:   {text: "already processed while the clock was ahead"},
	fact.TickReplaced:         {text: "replaced by a newer tick while queued"},
	fact.TickMayHaveRun:       {text: "may have run between the backup and the restore"},
	fact.TimingChanged:        {text: "the schedule's timing changed before the tick fired"},
	fact.TimingChangedInPause: {text: "the schedule's timing changed while the tick was blocked by a pause"},
	fact.TooManyWindows:       {text: "schedule {schedule} is already in the maximum of {limit} maintenance windows", hint: "end one of them first"},
	fact.UnfiredTicks:         {text: "{action} {planned}< to {through}><, {count}><: {reason}>"},
	fact.UnknownTickAction:    {text: "invalid tick action {action}"},
}
