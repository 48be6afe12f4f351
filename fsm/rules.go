package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/apply/runs"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

// The leader predicts some results of apply before it proposes a command. This file gives it the
// definitions that apply itself uses.

const (
	// MaxClockLag covers the differences between the clocks of successive leaders.
	MaxClockLag = entry.MaxClockLag
	// MaxRelatedBytes caps the rows that the commands of one entry change as a side effect.
	MaxRelatedBytes = jobs.MaxRelatedBytes

	// CodeDispatchPaused rejects the dispatch of a job whose cluster, queue, type or limit is paused.
	CodeDispatchPaused = fact.CodeDispatchPaused
	// CodeInvalidJoinToken rejects a join token that is unknown, expired or used up.
	CodeInvalidJoinToken = fact.CodeInvalidJoinToken
)

// EntryTime returns the timestamp of an entry. Timestamps decrease only if the clock was set back.
func EntryTime(leaderClock, previous job.Time) job.Time { return entry.Time(leaderClock, previous) }

// StepEndedMessage returns the inbox message that reports a finished job's outcome to its run. j
// must be in a terminal state and have a RunStep.
func StepEndedMessage(j *model.Job) *model.RunMessage {
	return wording.RunMessage(runs.StepEndedMessage(j))
}
