package jobs

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// A log is stored in its job's row while it is at most MaxInlineLogBytes long and the row is at
// most MaxJobBytesWithInlineLogs. The second limit exists because each append rewrites the row.
// Both limits affect the replicated state, so changing them requires a new cluster version.
const (
	MaxInlineLogBytes         = 8 << 10
	MaxJobBytesWithInlineLogs = 32 << 10
)

// Append adds lines to the log of attempt i. A small log is stored in the job's row, and moves to chunks when it
// outgrows it. Append returns the log's last sequence number and whether it modified j. j and j.Attempts must be
// copies that have not been stored yet.
func (a *LogApplier) Append(j *model.Job, i int, lines []job.LogLine) (lastSeq int64, jobChanged bool) {
	attempt := &j.Attempts[i]
	if attempt.HasLog && !record.HasInlineLog(j, i) {
		return a.appendToChunks(j, attempt, a.copyOfHead(j.ID, attempt), lines), false
	}

	inline := entry.Must(record.InlineLog(j, i))
	stored := len(inline)
	if stored > 0 {
		lastSeq = inline[stored-1].Seq
	}

	inline = slices.Grow(inline, len(lines))
	for _, line := range lines {
		if acceptLogLine(&line, lastSeq) {
			inline = append(inline, line)
			lastSeq = line.Seq
		}
	}
	if len(inline) == stored {
		return lastSeq, false
	}

	attempt.HasLog = true
	record.SetInlineLog(j, i, nil) // so that fitsInline does not count the old lines as part of the job too
	if a.fitsInline(j, inline) {
		record.SetInlineLog(j, i, inline)
		return lastSeq, true
	}
	return a.appendToChunks(j, attempt, new(record.LogManifest), inline), true
}

// fitsInline reports whether a log may stay in the row of j. An inline log never drops lines, so it must also fit
// in the head of a chunked log, which is half of AttemptLogBytes.
func (a *LogApplier) fitsInline(j *model.Job, lines []job.LogLine) bool {
	var size int64
	for i := range lines {
		size += int64(len(lines[i].Text)+len(lines[i].Level)) + record.LogLineOverhead
	}
	return size <= min(MaxInlineLogBytes, a.Settings.AttemptLogBytes/2) &&
		size+record.StoredJobSize(j) <= MaxJobBytesWithInlineLogs
}

func (a *LogApplier) appendToChunks(j *model.Job, attempt *job.Attempt, head *record.LogManifest, lines []job.LogLine) (lastSeq int64) {
	w := attemptLogWriter{logs: a, head: head, attemptFence: attempt.Fence}
	for _, line := range lines {
		w.addLine(line)
	}
	w.save(j)
	return head.LastSeq
}

// acceptLogLine reports whether a line may follow the given sequence number, and adjusts the line's
// counters to match. It rejects a duplicate. It accepts a gap in the numbers only if the sender has declared, in
// line.DroppedLines, that it dropped at least that many lines.
func acceptLogLine(line *job.LogLine, lastSeq int64) bool {
	if line.Seq == 0 {
		line.Seq = lastSeq + 1
	}
	missing := line.Seq - lastSeq - 1
	if missing < 0 || missing > line.DroppedLines {
		return false
	}

	if missing < line.DroppedLines {
		// Some lines that the sender reports as dropped are already stored, so count only those that are really missing.
		line.DroppedBytes = int64(float64(line.DroppedBytes) * float64(missing) / float64(line.DroppedLines))
		line.DroppedLines = missing
	}
	return true
}

// copyOfHead returns a mutable copy of the record that lists the chunks of a log.
func (a *LogApplier) copyOfHead(id job.ID, attempt *job.Attempt) *record.LogManifest {
	stored := entry.Load(a.heads.Get, record.AttemptKey{Job: id, Fence: attempt.Fence})
	if stored == nil {
		entry.Abort(fmt.Errorf("job %d: the log of attempt %d is missing", id, attempt.Number))
	}
	head := *stored
	head.Chunks = slices.Clone(stored.Chunks)
	return &head
}

// deleteChunks removes the rows of a log, if it has any. It does not modify j. To remove an inline
// log from a job that is kept, call record.SetInlineLog afterward.
func (a *LogApplier) deleteChunks(j *model.Job, i int) {
	if !j.Attempts[i].HasLog || record.HasInlineLog(j, i) {
		return
	}
	a.deleteManifest(record.AttemptKey{Job: j.ID, Fence: j.Attempts[i].Fence})
}

// deleteManifest removes a manifest, if it exists, and its chunks.
func (a *LogApplier) deleteManifest(key record.AttemptKey) {
	head := entry.Load(a.heads.Get, key)
	if head == nil {
		return
	}

	for _, c := range head.Chunks {
		a.chunks.Remove(c.ID)
	}
	a.heads.Remove(key)
	a.storedBytes.Add(head.Namespace, -record.StoredLogSize(head), false)
}

// MarkMissingTail appends a warning to the latest attempt's log if the log's final lines never
// arrived. The caller passes the sequence number of the last line that the attempt wrote.
//
// MarkMissingTail modifies j and j.Attempts. Both must be copies that have not been stored yet.
func (a *LogApplier) MarkMissingTail(j *model.Job, last int64) {
	i := len(j.Attempts) - 1
	stored := entry.Must(a.lastLogLineSeq(context.Background(), j, i))
	if stored >= last {
		return
	}

	a.Append(j, i, []job.LogLine{{
		Seq:          last + 1,
		Time:         a.Now,
		Level:        "warn",
		Text:         fact.LogLinesLost.Text(),
		DroppedLines: last - stored,
	}})
}
