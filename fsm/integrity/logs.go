package integrity

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// logChunkSummary describes a log chunk for the consistency check in checker.logChunkBalance. The
// checker builds two summaries of each chunk, and they must be equal. One comes from the chunk's
// own row, and the other from the record.LogManifest that lists the chunk.
type logChunkSummary struct {
	id                 int64
	fence              job.Fence
	lineCount          int
	bytes              int
	droppedLines       int64
	droppedBytes       int64
	seqBeforeFirstLine int64 // number of earlier lines, including dropped lines
	lastSeq            int64 // sequence number of the last line
}

func (c *checker) checkLogHeads(ctx context.Context, v *dbView) error {
	return v.forEachRow(ctx, "SELECT job, fence, doc FROM log_heads", func(r database.RowScanner) error {
		var attempt record.AttemptKey
		manifest, err := database.DecodeRow[record.LogManifest](r, &attempt.Job, &attempt.Fence)
		if err != nil {
			return err
		}

		c.balance.SubtractLogHead(attempt)
		c.subtractBytes(manifest.Namespace, record.StoredLogSize(manifest), notLive)
		if attempt == record.OutputKey(attempt.Job) {
			if !c.addOutputManifest(manifest) {
				return fmt.Errorf("the output of job %d has inconsistent offsets or byte counts", attempt.Job)
			}
			return nil
		}
		if !c.addLogManifest(manifest, attempt.Fence) {
			return fmt.Errorf("the log of job %d has inconsistent line or byte counts", attempt.Job)
		}
		return nil
	})
}

// addLogManifest adds a manifest's chunks to logChunkBalance, and reports whether its counts are
// consistent.
func (c *checker) addLogManifest(manifest *record.LogManifest, fence job.Fence) bool {
	hasTail := manifest.HeadChunkCount < len(manifest.Chunks)
	switch {
	case outside(manifest.HeadChunkCount, 0, len(manifest.Chunks)),
		hasTail && !manifest.HeadIsFull,
		manifest.DroppedLines < 0,
		manifest.DroppedLines > 0 && !hasTail:
		return false
	}

	var lastSeq, headBytes, tailBytes int64
	for i, chunk := range manifest.Chunks {
		if i < manifest.HeadChunkCount {
			headBytes += int64(chunk.Bytes)
		} else {
			tailBytes += int64(chunk.Bytes)
		}

		if i == manifest.HeadChunkCount { // lines are dropped between the head and the tail
			lastSeq += manifest.DroppedLines
		}
		seqBefore := lastSeq
		lastSeq += int64(chunk.LineCount) + chunk.DroppedLines
		if chunk.LineCount < 1 || chunk.DroppedLines < 0 || lastSeq <= seqBefore {
			return false
		}

		addToHash(&c.logChunkBalance, logChunkSummary{
			id:                 chunk.ID,
			fence:              fence,
			lineCount:          chunk.LineCount,
			bytes:              chunk.Bytes,
			droppedLines:       chunk.DroppedLines,
			droppedBytes:       chunk.DroppedBytes,
			seqBeforeFirstLine: seqBefore,
			lastSeq:            lastSeq,
		})
	}
	return lastSeq == manifest.LastSeq && headBytes == manifest.HeadBytes && tailBytes == manifest.TailBytes
}

func (c *checker) checkLogChunks(ctx context.Context, v *dbView) error {
	return v.forEachRow(ctx, "SELECT id, doc FROM log_chunks", func(r database.RowScanner) error {
		var id int64
		chunk, err := database.DecodeRow[model.LogChunk](r, &id)
		if err != nil {
			return err
		}

		if chunk.Output != nil {
			if !c.subtractOutputChunk(id, chunk.Output) {
				return fmt.Errorf("output chunk %d is damaged", id)
			}
			return nil
		}

		summary := logChunkSummary{id: id, fence: chunk.Fence, lineCount: len(chunk.Lines)}
		for i := range chunk.Lines {
			line := &chunk.Lines[i]
			if i == 0 {
				summary.seqBeforeFirstLine = line.Seq - 1 - line.DroppedLines
			} else if line.Seq != summary.lastSeq+1+line.DroppedLines {
				return fmt.Errorf("log chunk %d is missing lines before line %d", id, line.Seq)
			}
			summary.lastSeq = line.Seq
			summary.bytes += len(line.Text) + record.LogLineOverhead
			summary.droppedLines += line.DroppedLines
			summary.droppedBytes += line.DroppedBytes
		}

		subtractFromHash(&c.logChunkBalance, summary)
		return nil
	})
}
