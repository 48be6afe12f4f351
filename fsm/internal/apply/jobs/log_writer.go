package jobs

import (
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// MaxLogChunkBytes is the size at which a chunk of log lines is full. Lines are appended to the
// newest chunk until it reaches this size.
const MaxLogChunkBytes = 16 << 10

// attemptLogWriter appends lines to a log that is stored in chunks. A log that exceeds AttemptLogBytes keeps its
// first lines (the head) and its latest lines (the tail), each of which may use half of that limit.
type attemptLogWriter struct {
	logs         *LogApplier
	head         *record.LogManifest // the row that lists the chunks of both the head and the tail
	attemptFence job.Fence
	linesAdded   int
	bytesAdded   int64 // minus the bytes of the evicted lines

	currentChunk    *model.LogChunk // the chunk being written, or nil if none is loaded
	currentChunkRef *record.LogChunkRef
}

// save stores the added lines.
func (w *attemptLogWriter) save(j *model.Job) {
	w.storeCurrentChunk()
	if w.linesAdded == 0 {
		return
	}
	w.head.Namespace = j.Namespace
	w.logs.storedBytes.Add(j.Namespace, w.bytesAdded, false)
	w.logs.heads.Put(record.AttemptKey{Job: j.ID, Fence: w.attemptFence}, w.head)
}

// addLine appends a line to the log if acceptLogLine accepts it.
func (w *attemptLogWriter) addLine(line job.LogLine) {
	manifest := w.head
	if !acceptLogLine(&line, manifest.LastSeq) {
		return
	}

	manifest.LastSeq = line.Seq
	w.linesAdded++
	size := int64(len(line.Text)) + record.LogLineOverhead
	w.bytesAdded += size

	half := w.logs.Settings.AttemptLogBytes / 2
	if !manifest.HeadIsFull && manifest.HeadBytes+size > half {
		manifest.HeadIsFull = true
		w.storeCurrentChunk() // the tail starts in a new chunk
	}

	w.ensureChunk(int(size))
	w.currentChunk.Lines = append(w.currentChunk.Lines, line)
	w.currentChunkRef.LineCount++
	w.currentChunkRef.Bytes += int(size)
	w.currentChunkRef.DroppedLines += line.DroppedLines
	w.currentChunkRef.DroppedBytes += line.DroppedBytes

	if !manifest.HeadIsFull {
		manifest.HeadBytes += size
		return
	}
	manifest.TailBytes += size
	for manifest.TailBytes > half && len(manifest.Chunks) > manifest.HeadChunkCount+1 { // always keep the newest tail chunk
		w.dropOldestTailChunk()
	}
}

// ensureChunk loads or creates a current chunk with capacity for size more bytes.
func (w *attemptLogWriter) ensureChunk(size int) {
	if w.currentChunk != nil {
		if w.currentChunkRef.Bytes+size <= MaxLogChunkBytes {
			return
		}
		w.storeCurrentChunk()
	}

	manifest := w.head
	n := len(manifest.Chunks)
	lastChunkHasRoom := n > w.frozenChunkCount() && manifest.Chunks[n-1].Bytes+size <= MaxLogChunkBytes
	if lastChunkHasRoom {
		old := entry.Load(w.logs.chunks.Get, manifest.Chunks[n-1].ID)
		if old == nil {
			entry.Abort(fmt.Errorf("log chunk %d is missing", manifest.Chunks[n-1].ID))
		}
		w.currentChunk = &model.LogChunk{Fence: w.attemptFence, Lines: slices.Clone(old.Lines)}
		w.currentChunkRef = &manifest.Chunks[n-1]
		return
	}

	*w.logs.lastChunkID++
	manifest.Chunks = append(manifest.Chunks, record.LogChunkRef{ID: *w.logs.lastChunkID})
	if !manifest.HeadIsFull {
		manifest.HeadChunkCount++
	}
	w.currentChunk = &model.LogChunk{Fence: w.attemptFence}
	w.currentChunkRef = &manifest.Chunks[len(manifest.Chunks)-1]
}

// frozenChunkCount returns the number of chunks at the start of the log that are closed to new
// lines. These chunks form the log's head, which keeps the earliest lines. The result is 0 until
// the head is full.
func (w *attemptLogWriter) frozenChunkCount() int {
	if w.head.HeadIsFull {
		return w.head.HeadChunkCount
	}
	return 0
}

// storeCurrentChunk stores the chunk being written.
func (w *attemptLogWriter) storeCurrentChunk() {
	if w.currentChunk != nil {
		w.logs.chunks.Put(w.currentChunkRef.ID, w.currentChunk)
		w.currentChunk = nil
		w.currentChunkRef = nil
	}
}

// dropOldestTailChunk deletes the oldest chunk of the log's tail and counts its lines as dropped.
func (w *attemptLogWriter) dropOldestTailChunk() {
	manifest := w.head
	old := manifest.Chunks[manifest.HeadChunkCount]
	manifest.DroppedLines += int64(old.LineCount) + old.DroppedLines
	manifest.DroppedBytes += int64(old.Bytes) - record.LogLineOverhead*int64(old.LineCount) + old.DroppedBytes
	manifest.TailBytes -= int64(old.Bytes)
	w.bytesAdded -= int64(old.Bytes)

	manifest.Chunks = slices.Delete(manifest.Chunks, manifest.HeadChunkCount, manifest.HeadChunkCount+1)
	w.logs.chunks.Remove(old.ID)
	if w.currentChunkRef != nil { // it points into the slice, whose elements have just moved
		w.currentChunkRef = &manifest.Chunks[len(manifest.Chunks)-1]
	}
}
