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
	NextCursor string     `json:"next_cursor,omitempty" doc:"Pass this value as the cursor parameter to get the next page. Absent on the last page."`
	Scanned    int64      `json:"scanned,omitempty" doc:"The number of jobs that were scanned because no index covers the whole filter. A scan stops after half a second, so a page can be short or empty even though more jobs match."`

	Previews []JobPreview `json:"previews,omitempty" doc:"A preview of each job, in the same order as the jobs. Present only if the brief parameter is set."`
}

// JobPreview summarizes a job in a list that omits large fields.
type JobPreview struct {
	Payload string `json:"payload,omitempty" doc:"The first 120 bytes of the payload's JSON text, or the size of a binary payload."`
	Waiting string `json:"waiting,omitempty" doc:"A short description of what a pending or scheduled job is waiting for. Omitted if the job itself is paused."`
}

// JobPatch is the body of PATCH /v1/jobs/{id}. Zero fields leave the job unchanged.
type JobPatch struct {
	Priority     *int          `json:"priority,omitempty" doc:"The new priority. Jobs with a higher priority run first." minimum:"0" maximum:"9"`
	Queue        string        `json:"queue,omitempty" doc:"The queue to move the job to." maxLength:"200"`
	RunAt        time.Time     `json:"run_at,omitzero" doc:"The earliest time at which the job may run. A time in the past, or null, means immediately."`
	Delay        time.Duration `json:"delay,omitempty" doc:"How long from now until the job may run. Use it instead of run_at."`
	Payload      any           `json:"payload,omitzero" doc:"The new payload."`
	PayloadBytes []byte        `json:"payload_bytes,omitempty" doc:"The payload as base64-encoded bytes, instead of the payload field."`
}

// ReasonRequest is the body of an action that takes only a reason, such as a cancellation.
type ReasonRequest struct {
	Reason string `json:"reason,omitempty" doc:"The reason for the action." maxLength:"500"`
}

// PauseRequest is the body of a request to pause a job, queue, type, schedule or limit, or to
// cordon an agent.
type PauseRequest struct {
	Reason string        `json:"reason,omitempty" doc:"The reason for the pause." maxLength:"500"`
	Until  time.Time     `json:"until,omitzero" doc:"When to resume automatically. If you omit both this field and the 'for' field, the pause lasts until you resume manually."`
	For    time.Duration `json:"for,omitzero" doc:"How long to pause, counted from now. Use it instead of the until field."`
}

// Explanation explains why a job is not running, or how it finished.
type Explanation struct {
	Job         job.ID    `json:"job"`
	State       job.State `json:"state"`
	Stuck       bool      `json:"stuck" doc:"True if the job cannot make progress until an operator intervenes or a suitable agent connects."`
	Reasons     []string  `json:"reasons" doc:"Sentences that explain why the job is not running, or how it finished."`
	Suggestions []string  `json:"suggestions" doc:"Suggested actions, one sentence each. Empty if no action is needed."`
	Warnings    []string  `json:"warnings,omitempty" doc:"The reasons that an operator caused, even if they end automatically: a paused queue, type or limit, or cordons on all eligible agents."`
}

// JobEvents lists the events of one job.
type JobEvents struct {
	Events []job.Event `json:"events" doc:"The job's events, oldest first. Events that have been dropped from the event feed are omitted."`
}

// JobLog is a page of an attempt's log.
type JobLog struct {
	Job       job.ID    `json:"job"`
	Attempt   int       `json:"attempt" doc:"The number of the attempt that logged the lines, or 0 if the job has no attempts yet."`
	State     job.State `json:"state" doc:"The job's current state."`
	Lines     []LogLine `json:"lines" doc:"The log lines, in order."`
	Gap       *LogGap   `json:"gap,omitempty" doc:"A summary of the log lines that are missing from this page. The gap.lines and gap.bytes fields are totals for all gaps, and gap.after is the position of the first gap. To find each gap, look for log lines that have a dropped_lines field."`
	NextAfter int64     `json:"next_after,omitempty" doc:"Present if there are more lines. To get the next page, pass this value as the 'after' parameter, and also set the 'attempt' parameter."`
}

// LogLine is one line of a job's log.
type LogLine struct {
	Attempt int       `json:"attempt" doc:"The number of the attempt that logged the line."`
	Fence   job.Fence `json:"fence"`
	job.LogLine
}

// LogGap describes lines that are missing from an attempt's log. Lines are dropped when the log
// exceeds its size limit or rate limit. They can also be lost while the cluster has no leader to
// store them.
type LogGap struct {
	Attempt int   `json:"attempt"`
	Lines   int64 `json:"lines" doc:"The number of missing lines."`
	Bytes   int64 `json:"bytes" doc:"The approximate size of the missing lines in bytes."`
	After   int64 `json:"after" doc:"The sequence number of the last line before the gap."`
}

// JobPart is one event of a job's live stream. Exactly one field other than ID and Attempt is set.
type JobPart struct {
	ID        string        `json:"id" doc:"The position in the stream. Send it as the Last-Event-ID header to resume after this event."`
	Attempt   int           `json:"attempt,omitempty" doc:"The number of the attempt that the event belongs to."`
	State     job.State     `json:"state,omitempty" doc:"The job's new state."`
	Line      *job.LogLine  `json:"line,omitempty" doc:"A line that the handler logged."`
	Progress  *job.Progress `json:"progress,omitempty" doc:"The progress that the handler reported."`
	Data      job.JSON      `json:"data,omitempty" doc:"A chunk of the handler's streamed output, as JSON."`
	DataBytes []byte        `json:"data_bytes,omitempty" doc:"A chunk of the handler's streamed output, as base64-encoded bytes."`
	Missing   int64         `json:"missing,omitempty" doc:"The number of output bytes that were skipped at this point because they are no longer available."`
	End       *JobEnd       `json:"end,omitempty" doc:"How the job finished. This is the last event of the stream."`
}

// JobEnd is the last event of a job's live stream.
type JobEnd struct {
	State job.State    `json:"state"`
	Error *job.Failure `json:"error,omitempty" doc:"The error, if the job did not complete."`
}

// String returns the line as it appears in a text/plain stream. If lines were dropped just before
// this line, the result starts with a notice about the dropped lines.
func (l LogLine) String() string {
	text := escapeNewlines(l.Text)
	if l.Continued {
		text += " …"
	}
	text = fmt.Sprintf("%s %-6s %s", l.Time, l.Level, text)
	if l.DroppedLines > 0 {
		text = fmt.Sprintf("… %d lines (%d bytes) are missing here\n%s", l.DroppedLines, l.DroppedBytes, text)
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

// escapeNewlines escapes line breaks so that s fits on one line.
func escapeNewlines(s string) string {
	if !strings.ContainsAny(s, "\r\n") {
		return s
	}
	return strings.NewReplacer("\r\n", "\\n", "\n", "\\n", "\r", "\\r").Replace(s)
}
