package query

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

// LogQuery selects lines of a job's log.
type LogQuery struct {
	// AttemptNumber selects one attempt. Use 0 for the latest attempt and -1 for all attempts.
	AttemptNumber int
	// AfterSeq selects lines with a greater sequence number. BeforeSeq, if positive, selects lines
	// with a smaller sequence number.
	AfterSeq, BeforeSeq int64
	// TailLines, if positive, selects only that many lines from the end.
	TailLines int
	// Limit, if positive, is the maximum number of lines to return.
	Limit int
	// MaxBytes, if positive, is a soft limit on the text returned for each attempt. The result can
	// run two lines over: it includes the line that crosses the limit and the line after it. The
	// extra line shows the caller that the log continues.
	MaxBytes int
}

// JobLogLine is one line of a job's log.
type JobLogLine struct {
	Attempt int
	Fence   job.Fence
	// LogLine is the line itself. Its DroppedLines and DroppedBytes fields measure the output that
	// is missing just before this line. That output either never arrived or was dropped because the
	// log was too long.
	job.LogLine
}

// JobLog returns lines of a job's log, oldest first, including those that have not been flushed.
func (rd *Reader) JobLog(ctx context.Context, id job.ID, q LogQuery) ([]JobLogLine, error) {
	j, err := rd.live.Job(ctx, id)
	if err != nil {
		return nil, err
	}

	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()

	var rows []JobLogLine
	for i := range j.Attempts {
		attempt := &j.Attempts[i]
		isLatest := i == len(j.Attempts)-1
		isSelected := q.AttemptNumber < 0 || q.AttemptNumber == attempt.Number || (q.AttemptNumber == 0 && isLatest)
		if !attempt.HasLog || !isSelected {
			continue
		}
		rows, err = rd.appendAttemptLog(ctx, rows, j, i, q)
		if err != nil {
			return nil, rd.live.HandleReadError(err)
		}
	}

	if q.TailLines > 0 && len(rows) > q.TailLines {
		rows = rows[len(rows)-q.TailLines:]
	}
	if q.Limit > 0 && len(rows) > q.Limit {
		rows = rows[:q.Limit]
	}
	return rows, nil
}

type logChunkGetter func(ctx context.Context, id int64) (*model.LogChunk, error)

// openLog returns the manifest and the chunks of the log of j.Attempts[i]. An inline log appears as
// a single chunk.
func (rd *Reader) openLog(ctx context.Context, j *model.Job, i int) (*record.LogManifest, logChunkGetter, error) {
	if !record.HasInlineLog(j, i) {
		head, err := rd.live.Tables.LogHeads.Get(ctx, record.AttemptKey{Job: j.ID, Fence: j.Attempts[i].Fence})
		return head, rd.live.Tables.LogChunks.Get, err
	}
	lines, err := record.InlineLog(j, i)
	getChunk := func(context.Context, int64) (*model.LogChunk, error) { return &model.LogChunk{Lines: lines}, nil }
	return &record.LogManifest{Chunks: []record.LogChunkRef{{LineCount: len(lines)}}}, getChunk, err
}

// FindLogTail finds where the last n lines of all attempts together start. It returns the attempt's number,
// and how many of the lines to take from the end of that attempt's log.
func (rd *Reader) FindLogTail(ctx context.Context, j *model.Job, n int) (attempt, lines int, _ error) {
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	for i, a := range slices.Backward(j.Attempts) {
		attempt = a.Number
		lines = n
		if !a.HasLog {
			continue
		}

		head, _, err := rd.openLog(ctx, j, i)
		if err != nil {
			return 0, 0, rd.live.HandleReadError(err)
		}
		if head == nil {
			continue // the attempt was dropped after j was read
		}

		for _, c := range head.Chunks {
			n -= c.LineCount
		}
		if n <= 0 {
			break
		}
	}
	return attempt, lines, nil
}

// seqBeforeTail finds where the last q.TailLines lines of a log begin. It returns the sequence
// number to use as AfterSeq in order to read only those lines. It holds one chunk of the log in
// memory at a time.
func seqBeforeTail(ctx context.Context, head *record.LogManifest, getChunk logChunkGetter, q LogQuery) (int64, error) {
	left := q.TailLines
	for _, c := range slices.Backward(head.Chunks) {
		chunk, err := getChunk(ctx, c.ID)
		if err != nil {
			return 0, err
		}
		if chunk == nil {
			continue // the chunk was dropped after the manifest was read, because the log grew too long
		}

		for _, line := range slices.Backward(chunk.Lines) {
			if q.BeforeSeq > 0 && line.Seq >= q.BeforeSeq {
				continue
			}
			left--
			if left == 0 {
				return max(q.AfterSeq, line.Seq-1), nil
			}
		}
	}
	return q.AfterSeq, nil
}

// appendAttemptLog appends the lines of one attempt that match q.
func (rd *Reader) appendAttemptLog(
	ctx context.Context, rows []JobLogLine, j *model.Job, index int, q LogQuery,
) ([]JobLogLine, error) {
	attempt := &j.Attempts[index]
	head, getChunk, err := rd.openLog(ctx, j, index)
	if err != nil || head == nil {
		return rows, err
	}

	if q.TailLines > 0 {
		q.AfterSeq, err = seqBeforeTail(ctx, head, getChunk, q)
		if err != nil {
			return nil, err
		}
	}

	size := 0
	for i, ref := range head.Chunks {
		chunk, err := getChunk(ctx, ref.ID)
		if err != nil {
			return nil, err
		}
		if chunk == nil {
			continue // this chunk was dropped to make room for newer lines after the manifest was read
		}

		for lineIndex, line := range chunk.Lines {
			inRange := line.Seq > q.AfterSeq && (q.BeforeSeq <= 0 || line.Seq < q.BeforeSeq)
			if !inRange {
				continue
			}

			row := JobLogLine{Attempt: attempt.Number, Fence: attempt.Fence, LogLine: line}
			if line.DroppedLines > 0 {
				// The state machine may have added this line to mark the gap. Its text then has to be put into words.
				row.Text = wording.Text(line.Text)
			}
			// The lines that were dropped between the log's head and tail are reported on the tail's first line.
			startsTail := i == head.HeadChunkCount && lineIndex == 0
			if startsTail {
				row.DroppedLines += head.DroppedLines
				row.DroppedBytes += head.DroppedBytes
			}

			rows = append(rows, row)
			// size excludes this line, so one line follows the one that crosses the limit; see LogQuery.MaxBytes.
			if q.MaxBytes > 0 && size > q.MaxBytes {
				return rows, nil
			}
			size += len(line.Text)
		}

		if q.Limit > 0 && q.TailLines == 0 && len(rows) >= q.Limit {
			break
		}
	}
	return rows, nil
}
