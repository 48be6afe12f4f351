package api

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// JobList is a page of jobs, newest first.
type JobList struct {
	Jobs       []*job.Job `json:"jobs"`
	NextCursor string     `json:"next_cursor,omitempty" doc:"Where the next page begins; absent on the last one."`
	Scanned    int64      `json:"scanned,omitempty" doc:"How many jobs were looked at one by one, because no index answers for all of the filter. That ends after half a second: a page may then be short, or empty, although there is more."`
}

// JobPatch is the body of PATCH /v1/jobs/{id}. Zero fields leave the job unchanged.
type JobPatch struct {
	Priority     *int          `json:"priority,omitempty" doc:"Higher first." minimum:"0" maximum:"9"`
	Queue        string        `json:"queue,omitempty" doc:"Where it waits." maxLength:"200"`
	RunAt        time.Time     `json:"run_at,omitzero" doc:"When it may run; a moment that has passed, or null, means at once."`
	Delay        time.Duration `json:"delay,omitempty" doc:"How long from now until it may run, instead of run_at."`
	Payload      any           `json:"payload,omitzero" doc:"What the handler gets."`
	PayloadBytes []byte        `json:"payload_bytes,omitempty" doc:"Raw bytes in base64, instead of payload."`
}

// ReasonRequest is the body of an action that takes only a reason, such as a cancellation.
type ReasonRequest struct {
	Reason string `json:"reason,omitempty" doc:"Why, in a sentence." maxLength:"500"`
}

// PauseRequest is the body of a request to pause a job, queue, type, schedule or limit, or to
// cordon an agent.
type PauseRequest struct {
	Reason string        `json:"reason,omitempty" doc:"Why, in a sentence." maxLength:"500"`
	Until  time.Time     `json:"until,omitzero" doc:"When it goes on by itself; without it, and without for, never."`
	For    time.Duration `json:"for,omitzero" doc:"For how long from now, instead of until."`
}

// Explanation explains why a job is not running, or how it finished.
type Explanation struct {
	Job     job.ID    `json:"job"`
	State   job.State `json:"state"`
	Stuck   bool      `json:"stuck" doc:"Nothing will happen to the job until somebody acts, or an agent comes."`
	Reasons []string  `json:"reasons" doc:"Why the job is not running, or how it ended, a sentence each."`
	Next    []string  `json:"next" doc:"What can be done, a sentence each; empty when there is nothing to do."`
}

// JobEvents lists the events of one job.
type JobEvents struct {
	Events []job.Event `json:"events" doc:"Oldest first. Those that the feed no longer keeps are missing."`
}

// JobLog is a page of an attempt's log.
type JobLog struct {
	Job       job.ID    `json:"job"`
	Attempt   int       `json:"attempt" doc:"Which attempt the lines are of; 0 when there was none yet."`
	State     job.State `json:"state" doc:"Where the job stands."`
	Lines     []LogLine `json:"lines" doc:"In order."`
	Gap       *LogGap   `json:"cut,omitempty" doc:"What is missing between these lines and before them: all of it, and where the first gap is. The line after each gap has its own cut."`
	NextAfter int64     `json:"next_after,omitempty" doc:"There is more: give it as after, together with attempt."`
}

// LogLine is one line of a job's log.
type LogLine struct {
	Attempt int       `json:"attempt" doc:"Which attempt logged it."`
	Fence   job.Fence `json:"fence"`
	job.LogLine
}

// LogGap describes lines that are missing from an attempt's log because they exceeded the size or
// rate limit, or could not be stored while there was no leader.
type LogGap struct {
	Attempt int   `json:"attempt"`
	Lines   int64 `json:"lines" doc:"How many lines are missing."`
	Bytes   int64 `json:"bytes" doc:"About how long they were."`
	After   int64 `json:"after" doc:"The number of the last line before the gap."`
}

// JobPart is one event of a job's live stream. Exactly one field other than ID and Attempt is set.
type JobPart struct {
	ID        string        `json:"id" doc:"Where a stream goes on after this: Last-Event-ID."`
	Attempt   int           `json:"attempt,omitempty" doc:"Which attempt it is of."`
	State     job.State     `json:"state,omitempty" doc:"Where the job stands now."`
	Line      *job.LogLine  `json:"line,omitempty" doc:"What the handler logs."`
	Progress  *job.Progress `json:"progress,omitempty" doc:"How far it says it is."`
	Data      job.JSON      `json:"data,omitempty" doc:"A part of its output."`
	DataBytes []byte        `json:"data_bytes,omitempty" doc:"A part of its output, in base64."`
	Missing   int64         `json:"missing,omitempty" doc:"So many bytes of the output are missing here: nobody has them any more."`
	End       *JobEnd       `json:"end,omitempty" doc:"The last one."`
}

// JobEnd is the last event of a job's live stream.
type JobEnd struct {
	State job.State    `json:"state"`
	Error *job.Failure `json:"error,omitempty" doc:"Why it has not completed."`
}

// String returns the line as it appears in a text/plain stream, preceded by a notice if lines are
// missing before it.
func (l LogLine) String() string {
	text := escapeNewlines(l.Text)
	if l.Continued {
		text += " …"
	}
	text = fmt.Sprintf("%s %-6s %s", l.Time, l.Level, text)
	if l.DroppedLines > 0 {
		text = fmt.Sprintf("… %d lines of %d bytes are missing here\n%s", l.DroppedLines, l.DroppedBytes, text)
	}
	return text
}

// GapBefore describes the lines that are missing before this one. It returns nil if there are none.
func (l LogLine) GapBefore() *LogGap {
	if l.DroppedLines == 0 {
		return nil
	}
	return &LogGap{Attempt: l.Attempt, Lines: l.DroppedLines, Bytes: l.DroppedBytes, After: l.Seq - l.DroppedLines - 1}
}

// String returns the part as it appears in a text/plain stream.
func (p *JobPart) String() string {
	switch {
	case p.Line != nil:
		return LogLine{Attempt: p.Attempt, LogLine: *p.Line}.String()
	case p.Progress != nil:
		return strconv.FormatFloat(p.Progress.Percent, 'f', -1, 64) + " % " + escapeNewlines(p.Progress.Message)
	case p.Missing > 0:
		return fmt.Sprintf("… %d bytes of output are missing here", p.Missing)
	case p.End != nil && p.End.Error != nil:
		return p.End.State.String() + ": " + escapeNewlines(p.End.Error.Message)
	case p.End != nil:
		return p.End.State.String()
	case p.State != 0:
		return p.State.String()
	}
	return escapeNewlines(string(p.Data) + string(p.DataBytes))
}

// escapeNewlines keeps text on one line.
func escapeNewlines(s string) string {
	if !strings.ContainsAny(s, "\r\n") {
		return s
	}
	return strings.NewReplacer("\r\n", "\\n", "\n", "\\n", "\r", "\\r").Replace(s)
}
