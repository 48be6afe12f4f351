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
	Jobs []*job.Job `json:"jobs"`
	// Pass this value as the cursor parameter to get the next page. Absent on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
	// Scanned is the number of jobs that were scanned because no index covers the whole filter. A scan stops
	// after half a second, so a page can be short or empty even though more jobs match.
	Scanned int64 `json:"scanned,omitempty"`

	// Previews is a preview of each job, in the same order as the jobs. Present only if the brief parameter is
	// set.
	Previews []JobPreview `json:"previews,omitempty"`
}

// JobPreview summarizes a job in a list that omits large fields.
type JobPreview struct {
	// Payload is the first 120 bytes of the payload's JSON text, or the size of a binary payload.
	Payload string `json:"payload,omitempty"`
	// Waiting is a short description of what a pending or scheduled job is waiting for. Omitted if the job
	// itself is paused.
	Waiting string `json:"waiting,omitempty"`
}

// JobPatch is the body of PATCH /v1/jobs/{id}. Zero fields leave the job unchanged.
type JobPatch struct {
	// Priority is the new priority. Jobs with a higher priority run first.
	Priority *int `json:"priority,omitempty" minimum:"0" maximum:"9"`
	// Queue is the queue to move the job to.
	Queue string `json:"queue,omitempty" maxLength:"200"`
	// RunAt is the earliest time at which the job may run. A time in the past, or null, means immediately.
	RunAt time.Time `json:"run_at,omitzero" nullable:"true"`
	// Delay is how long from now until the job may run. Use it instead of run_at.
	Delay time.Duration `json:"delay,omitempty" nullable:"true"`
	// Payload is the new payload.
	Payload any `json:"payload,omitzero"`
	// PayloadBytes is the payload as base64-encoded bytes, instead of the payload field.
	PayloadBytes []byte `json:"payload_bytes,omitempty"`
	// PinnedVersion is the handler version that must continue the job, or "none" to let any version continue
	// it. Only a job that has saved durable steps or a checkpoint, or has inherited a pin, can be pinned.
	PinnedVersion string `json:"pinned_version,omitempty" maxLength:"301"`
}

// ReasonRequest is the body of an action that takes only a reason, such as a cancellation.
type ReasonRequest struct {
	// Reason is the reason for the action.
	Reason string `json:"reason,omitempty" maxLength:"500"`
}

// JobCancelRequest is the body of POST /v1/jobs/{id}/cancel.
type JobCancelRequest struct {
	// Reason is the reason for the cancellation.
	Reason string `json:"reason,omitempty" maxLength:"500"`
	// Force skips or interrupts the cleanup that the job and its descendants have asked for.
	Force bool `json:"force,omitempty"`
}

// PauseRequest is the body of a request to pause a job, queue, type, schedule or limit.
type PauseRequest struct {
	// Reason is the reason for the pause.
	Reason string `json:"reason,omitempty" maxLength:"500"`
	// Until is when to resume automatically. If you omit both this field and the 'for' field, the pause lasts
	// until you resume manually.
	Until time.Time `json:"until,omitzero"`
	// For is how long to pause, counted from now. Use it instead of the until field.
	For time.Duration `json:"for,omitzero"`
}

// Explanation explains why a job is not running, or how it finished.
type Explanation struct {
	Job   job.ID    `json:"job"`
	State job.State `json:"state"`
	// Suspended is true if the job is scheduled because it waits for a durable step.
	Suspended bool `json:"suspended,omitempty"`
	// Stuck is true if the job cannot make progress until an operator intervenes or a suitable agent connects.
	Stuck bool `json:"stuck"`
	// Sentences that explain why the job is not running, or how it finished.
	Reasons []Reason `json:"reasons"`
	// Suggested actions, one sentence each. Empty if no action is needed.
	Suggestions []job.Advice `json:"suggestions"`
	// Warnings holds the reasons that an operator caused, even if they end automatically: a paused queue, type
	// or limit, or cordons on all eligible agents.
	Warnings []string `json:"warnings,omitempty"`
	// Retry is the retry that can recover an unsuccessful job. Omitted if there is none.
	Retry *RetryAdvice `json:"retry,omitempty"`
}

// JobEvents lists the events of one job.
type JobEvents struct {
	// Events holds the job's events, oldest first. Events that have been dropped from the event feed are
	// omitted.
	Events []job.Event `json:"events"`
}

// JobLog is a page of a job's log.
type JobLog struct {
	Job job.ID `json:"job"`
	// Attempt is the number of the last attempt that the request covers, or 0 if the job has no attempts yet.
	Attempt int `json:"attempt"`
	// State is the job's current state.
	State job.State `json:"state"`
	// Lines holds the log lines, in order.
	Lines []LogLine `json:"lines"`
	// Gap is a summary of the log lines that are missing from this page. The gap.lines and gap.bytes fields
	// are totals for all gaps, and gap.after is the position of the first gap. To find each gap, look for log
	// lines that have a dropped_lines field.
	Gap *LogGap `json:"gap,omitempty"`
	// Pass this value as the cursor parameter to get the next page. Absent on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
}

// LogLine is one line of a job's log.
type LogLine struct {
	// Attempt is the number of the attempt that logged the line.
	Attempt int       `json:"attempt"`
	Fence   job.Fence `json:"fence"`
	job.LogLine
}

// LogGap describes lines that are missing from an attempt's log. Lines are dropped when the log
// exceeds its size limit or rate limit. They can also be lost while the cluster has no leader to
// store them.
type LogGap struct {
	Attempt int `json:"attempt"`
	// Lines is the number of missing lines.
	Lines int64 `json:"lines"`
	// Bytes is the approximate size of the missing lines in bytes.
	Bytes int64 `json:"bytes"`
	// After is the sequence number of the last line before the gap.
	After int64 `json:"after"`
}

// JobPart is one event of a job's live stream. Exactly one field other than ID and Attempt is set.
type JobPart struct {
	// ID is the position in the stream. Send it as the Last-Event-ID header to resume after this event.
	ID string `json:"id"`
	// Attempt is the number of the attempt that the event belongs to.
	Attempt int `json:"attempt,omitempty"`
	// State is the job's new state.
	State job.State `json:"state,omitempty"`
	// Line is a line that the handler logged.
	Line *job.LogLine `json:"line,omitempty"`
	// Progress is the progress that the handler reported.
	Progress *job.Progress `json:"progress,omitempty"`
	// Data is a chunk of the handler's streamed output, as JSON.
	Data job.JSON `json:"data,omitempty"`
	// DataBytes is a chunk of the handler's streamed output, as base64-encoded bytes.
	DataBytes []byte `json:"data_bytes,omitempty"`
	// Missing is the number of output bytes that were skipped at this point because they are no longer
	// available.
	Missing int64 `json:"missing,omitempty"`
	// Discard is the number of bytes at the end of the output so far that the next attempt replaces, including any
	// that were missing. They are those since the last completed step or checkpoint. After a retry from a step, they
	// can include the output of earlier attempts.
	Discard int64 `json:"discard,omitempty"`
	// End is how the job finished. This is the last event of the stream.
	End *JobEnd `json:"end,omitempty"`
}

// JobEnd is the last event of a job's live stream.
type JobEnd struct {
	State job.State `json:"state"`
	// Error is the error, if the job did not complete.
	Error *job.Failure `json:"error,omitempty"`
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
	case p.Discard > 0:
		return fmt.Sprintf("… the next attempt replaces the last %d bytes of output", p.Discard)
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
