package fsm

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// jobLogs stores the logs of attempts.
type jobLogs struct{ state *state }

// head returns a copy of the head of an attempt's log, which is empty if there is no log yet.
func (l jobLogs) head(id job.ID, at *job.Attempt) (*record.LogHead, error) {
	if !at.HasLog {
		return new(record.LogHead), nil
	}
	h, err := l.state.tables.LogHeads.Get(context.Background(), record.AttemptKey{Job: id, Fence: at.Fence})
	if err != nil {
		return nil, err
	}
	if h == nil {
		return nil, fmt.Errorf("job %d has no log for attempt %d, which should have one", id, at.Number)
	}
	head := *h
	head.Chunks = slices.Clone(h.Chunks)
	return &head, nil
}

// delete removes the log of an attempt.
func (l jobLogs) delete(id job.ID, t *job.Attempt) error {
	if !t.HasLog {
		return nil
	}
	key := record.AttemptKey{Job: id, Fence: t.Fence}
	h, err := l.state.tables.LogHeads.Get(context.Background(), key)
	if err != nil || h == nil {
		return err
	}
	for _, c := range h.Chunks {
		l.state.tables.LogChunks.Remove(c.ID)
	}
	l.state.tables.LogHeads.Remove(key)
	return nil
}

// markMissingTail appends a notice if the lines up to sequence number last have not arrived. j must
// not be stored yet, and must own its Attempts.
func (l jobLogs) markMissingTail(j *job.Job, last int64, now job.Time) error {
	at := &j.Attempts[len(j.Attempts)-1]
	head, err := l.head(j.ID, at)
	if err != nil || head.LastSeq >= last {
		return err
	}
	w := logWriter{state: l.state, head: head, fence: at.Fence}
	err = w.addLine(job.LogLine{
		Seq: last + 1, Time: now, Level: "warn", Text: "[the last lines did not arrive]", DroppedLines: last - head.LastSeq,
	})
	if err != nil {
		return err
	}
	at.HasLog = w.save(j.ID)
	return nil
}

// maxChunkBytes is the size at which a chunk of log lines is full. Small additions
// go to the newest chunk until then.
const maxChunkBytes = 16 << 10

// logWriter adds lines to an attempt's log.
type logWriter struct {
	state      *state
	head       *record.LogHead
	fence      job.Fence
	linesAdded int

	openChunk *model.LogChunk // the newest chunk, being written; nil when not loaded
	openRef   *record.ChunkRef
}

// save stores what was added, and reports whether anything was.
func (w *logWriter) save(id job.ID) bool {
	w.closeChunk()
	if w.linesAdded == 0 {
		return false
	}
	w.state.tables.LogHeads.Put(record.AttemptKey{Job: id, Fence: w.fence}, w.head)
	return true
}

// addLine appends a line. It ignores a duplicate, and a line after a gap that is larger than the
// line's DroppedLines.
func (w *logWriter) addLine(line job.LogLine) error {
	h := w.head
	if line.Seq == 0 {
		line.Seq = h.LastSeq + 1
	}
	missing := line.Seq - h.LastSeq - 1
	if missing < 0 || missing > line.DroppedLines {
		return nil
	}
	if missing < line.DroppedLines { // some of them came, before their sender left them out
		line.DroppedBytes = int64(float64(line.DroppedBytes) * float64(missing) / float64(line.DroppedLines))
		line.DroppedLines = missing
	}
	h.LastSeq = line.Seq
	w.linesAdded++
	size := int64(len(line.Text)) + record.LogLineOverhead
	half := w.state.activeSettings.LogSize / 2
	if !h.HeadFull && h.HeadBytes+size > half {
		h.HeadFull = true
		w.closeChunk()
	}
	if err := w.ensureChunk(int(size)); err != nil {
		return err
	}
	w.openChunk.Lines = append(w.openChunk.Lines, line)
	w.openRef.Lines++
	w.openRef.Bytes += int(size)
	w.openRef.DroppedLines += line.DroppedLines
	w.openRef.DroppedBytes += line.DroppedBytes
	if !h.HeadFull {
		h.HeadBytes += size
		return nil
	}
	h.TailBytes += size
	for h.TailBytes > half && len(h.Chunks) > h.HeadChunkCount+1 {
		w.dropOldestTailChunk()
	}
	return nil
}

// ensureChunk makes sure that there is a chunk that takes size more bytes.
func (w *logWriter) ensureChunk(size int) error {
	if w.openChunk != nil {
		if w.openRef.Bytes+size <= maxChunkBytes {
			return nil
		}
		w.closeChunk()
	}
	h := w.head
	if n := len(h.Chunks); n > 0 && n > w.frozenChunkCount() && h.Chunks[n-1].Bytes+size <= maxChunkBytes {
		old, err := w.state.tables.LogChunks.Get(context.Background(), h.Chunks[n-1].ID)
		if err != nil {
			return err
		}
		if old == nil {
			return fmt.Errorf("log chunk %d is missing", h.Chunks[n-1].ID)
		}
		w.openChunk = &model.LogChunk{Fence: w.fence, Lines: slices.Clone(old.Lines)}
		w.openRef = &h.Chunks[n-1]
		return nil
	}
	w.state.lastChunkID++
	h.Chunks = append(h.Chunks, record.ChunkRef{ID: w.state.lastChunkID})
	if !h.HeadFull {
		h.HeadChunkCount++
	}
	w.openChunk = &model.LogChunk{Fence: w.fence}
	w.openRef = &h.Chunks[len(h.Chunks)-1]
	return nil
}

// frozenChunkCount is how many chunks take no more lines: those of the head, once the tail
// has begun.
func (w *logWriter) frozenChunkCount() int {
	if w.head.HeadFull {
		return w.head.HeadChunkCount
	}
	return 0
}

// closeChunk stores the chunk being written.
func (w *logWriter) closeChunk() {
	if w.openChunk != nil {
		w.state.tables.LogChunks.Put(w.openRef.ID, w.openChunk)
		w.openChunk, w.openRef = nil, nil
	}
}

// dropOldestTailChunk drops the oldest chunk of the tail.
func (w *logWriter) dropOldestTailChunk() {
	h := w.head
	old := h.Chunks[h.HeadChunkCount]
	h.DroppedLines += int64(old.Lines) + old.DroppedLines
	h.DroppedBytes += int64(old.Bytes) - record.LogLineOverhead*int64(old.Lines) + old.DroppedBytes
	h.TailBytes -= int64(old.Bytes)
	h.Chunks = slices.Delete(h.Chunks, h.HeadChunkCount, h.HeadChunkCount+1)
	w.state.tables.LogChunks.Remove(old.ID)
	if w.openRef != nil {
		w.openRef = &h.Chunks[len(h.Chunks)-1]
	}
}
