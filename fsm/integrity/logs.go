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
		var k record.AttemptKey
		h, err := database.DecodeRow[record.LogManifest](r, &k.Job, &k.Fence)
		if err != nil {
			return err
		}
		c.balance.SubtractLogHead(k)
		c.subtractBytes(h.Namespace, record.StoredLogSize(h), false)
		if !c.checkLogHead(h, k.Fence) {
			return fmt.Errorf("the log of job %d has inconsistent line or byte counts", k.Job)
		}
		return nil
	})
}

// checkLogHead reports whether the counts in h are consistent. It also adds the chunks listed in h
// to logChunkBalance.
func (c *checker) checkLogHead(h *record.LogManifest, fence job.Fence) bool {
	switch hasTail := h.HeadChunkCount < len(h.Chunks); {
	case outside(h.HeadChunkCount, 0, len(h.Chunks)), hasTail && !h.HeadIsFull, h.DroppedLines < 0, h.DroppedLines > 0 && !hasTail:
		return false
	}
	last, sizes := int64(0), [2]int64{}
	for i, r := range h.Chunks {
		part := 0
		if i >= h.HeadChunkCount {
			part = 1
		}
		sizes[part] += int64(r.Bytes)
		if i == h.HeadChunkCount {
			last += h.DroppedLines
		}
		before := last
		last += int64(r.LineCount) + r.DroppedLines
		if r.LineCount < 1 || r.DroppedLines < 0 || last <= before {
			return false
		}
		addToHash(&c.logChunkBalance, logChunkSummary{r.ID, fence, r.LineCount, r.Bytes, r.DroppedLines, r.DroppedBytes, before, last})
	}
	return last == h.LastSeq && sizes[0] == h.HeadBytes && sizes[1] == h.TailBytes
}

func (c *checker) checkLogChunks(ctx context.Context, v *dbView) error {
	return v.forEachRow(ctx, "SELECT id, doc FROM log_chunks", func(r database.RowScanner) error {
		var id int64
		chunk, err := database.DecodeRow[model.LogChunk](r, &id)
		if err != nil {
			return err
		}
		sum := logChunkSummary{id: id, fence: chunk.Fence, lineCount: len(chunk.Lines)}
		for i := range chunk.Lines {
			line := &chunk.Lines[i]
			if i == 0 {
				sum.seqBeforeFirstLine = line.Seq - 1 - line.DroppedLines
			} else if line.Seq != sum.lastSeq+1+line.DroppedLines {
				return fmt.Errorf("log chunk %d is missing lines before line %d", id, line.Seq)
			}
			sum.lastSeq = line.Seq
			sum.bytes += len(line.Text) + record.LogLineOverhead
			sum.droppedLines += line.DroppedLines
			sum.droppedBytes += line.DroppedBytes
		}
		subtractFromHash(&c.logChunkBalance, sum)
		return nil
	})
}
