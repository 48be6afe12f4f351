package jobs

import (
	"fmt"
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// maxOutputChunks bounds the manifest of a job's output. Each gap starts a chunk, so without it an agent could
// create a chunk for every value.
const maxOutputChunks = 1024

// appendOutput stores JSON output of a job's latest attempt. It emits no event and keeps the job's revision.
func (a *LogApplier) appendOutput(c *command.AppendOutput) *job.Error {
	j, err := a.jobs.Require(c.Job)
	if err != nil {
		return err
	}
	if len(j.Attempts) == 0 || j.LastAttempt().Fence != c.Fence || !a.acceptsLateReports(j, j.LastAttempt()) {
		return fact.StaleFence.Reject()
	}
	if j.OutputStopped {
		return nil
	}

	w := a.openOutput(j)
	w.dropReplaced()
	w.append(c.Batches)
	w.evictOldest()
	w.save()

	if hasOutput := j.HasStoredOutput || w.changed; hasOutput != j.HasStoredOutput || c.Stop {
		next := new(*j)
		next.HasStoredOutput = hasOutput
		next.OutputStopped = c.Stop
		a.jobs.Put(j, next)
	}
	return nil
}

// PruneOutput deletes the stored output of j that has been replaced or that exceeds the size limit. It does not modify j.
func (a *LogApplier) PruneOutput(j *model.Job) {
	if !j.HasStoredOutput {
		return
	}
	w := a.openOutput(j)
	w.dropReplaced()
	w.evictOldest()
	w.save()
}

// outputWriter changes the stored output of one job. That output uses the tables of logs: a manifest lists its
// chunks in order, and each chunk holds one model.OutputBatch.
type outputWriter struct {
	logs     *LogApplier
	job      *model.Job
	manifest record.LogManifest
	changed  bool
}

func (a *LogApplier) openOutput(j *model.Job) *outputWriter {
	w := &outputWriter{logs: a, job: j, manifest: record.LogManifest{Namespace: j.Namespace}}
	if !j.HasStoredOutput {
		return w
	}

	stored := entry.Load(a.heads.Get, record.OutputKey(j.ID))
	if stored == nil {
		entry.Abort(fmt.Errorf("job %d: the manifest of its output is missing", j.ID))
	}
	w.manifest = *stored
	w.manifest.Chunks = slices.Clone(stored.Chunks)
	return w
}

// save stores the manifest if any chunk has changed, and charges the difference to the namespace.
func (w *outputWriter) save() {
	if !w.changed {
		return
	}
	var bytes int64
	for _, ref := range w.manifest.Chunks {
		bytes += int64(ref.Bytes)
	}
	w.logs.storedBytes.Add(w.job.Namespace, bytes-w.manifest.TailBytes, false)
	w.manifest.TailBytes = bytes
	w.logs.heads.Put(record.OutputKey(w.job.ID), new(w.manifest))
}

// keptBytes returns how much of an attempt's output the next attempt does not replace. That is zero for an
// attempt that the job no longer records, because no reader can reach its output.
func (w *outputWriter) keptBytes(attempt int) int64 {
	j := w.job
	if j.State == job.Completed && attempt == j.LatestAttemptNumber() {
		return math.MaxInt64
	}
	i, found := slices.BinarySearchFunc(j.Attempts, attempt, func(at job.Attempt, number int) int { return at.Number - number })
	if !found {
		return 0
	}
	return j.Attempts[i].KeptOutputBytes
}

// dropReplaced deletes the output that earlier attempts have not kept.
func (w *outputWriter) dropReplaced() {
	remaining := w.manifest.Chunks[:0]
	for _, ref := range w.manifest.Chunks {
		kept := w.keptBytes(ref.Attempt)
		if ref.End <= kept || ref.Attempt == w.job.LatestAttemptNumber() {
			remaining = append(remaining, ref)
			continue
		}

		var prefix model.OutputBatch
		if ref.Offset < kept {
			for v := range w.loadChunk(ref.ID).All() {
				if v.End() <= kept {
					prefix.Append(v)
				}
			}
		}
		if len(prefix.Values) == 0 {
			w.removeChunk(ref.ID)
		} else {
			remaining = append(remaining, w.putChunk(ref.ID, ref.Attempt, prefix))
		}
	}
	w.manifest.Chunks = remaining
}

// append adds the values that follow the stored output of the latest attempt.
func (w *outputWriter) append(batches []model.OutputBatch) {
	attempt := w.job.LatestAttemptNumber()
	var last record.LogChunkRef // the attempt's last stored chunk, if it has one
	if n := len(w.manifest.Chunks); n > 0 && w.manifest.Chunks[n-1].Attempt == attempt {
		last = w.manifest.Chunks[n-1]
	}

	var id int64 // of the chunk being written, or zero
	var current model.OutputBatch
	store := func() {
		if id != 0 {
			w.manifest.Chunks = append(w.manifest.Chunks, w.putChunk(id, attempt, current))
		}
	}

	for i := range batches {
		for v := range batches[i].All() {
			switch {
			case v.Offset < max(last.End, current.End):
				continue
			case id == 0 && last.ID != 0 && v.Offset == last.End && last.Bytes < model.FullOutputBatchBytes:
				id = last.ID
				current = *w.loadChunk(id)
				current.Values = slices.Clip(current.Values) // rows are immutable
				w.manifest.Chunks = w.manifest.Chunks[:len(w.manifest.Chunks)-1]
			case id == 0 || !current.Accepts(v):
				store()
				*w.logs.lastChunkID++
				id = *w.logs.lastChunkID
				current = model.OutputBatch{}
			}
			current.Append(v)
		}
	}
	store()
}

// evictOldest deletes the chunks that precede the last job.MaxStoredOutputBytes. Output that a retry could still replace
// is counted apart from kept output. Otherwise, a step that fails would evict the output of those that succeeded.
func (w *outputWriter) evictOldest() {
	var laterKept, laterUnkept int64
	chunks := w.manifest.Chunks
	first := len(chunks)
	for _, ref := range slices.Backward(chunks) {
		boundary := min(max(w.keptBytes(ref.Attempt), ref.Offset), ref.End)
		kept, unkept := boundary-ref.Offset, ref.End-boundary
		isRecent := kept > 0 && laterKept < job.MaxStoredOutputBytes || unkept > 0 && laterUnkept < job.MaxStoredOutputBytes
		if !isRecent || len(chunks)-first == maxOutputChunks {
			w.removeChunk(ref.ID)
			continue
		}

		laterKept += kept
		laterUnkept += unkept
		first--
		chunks[first] = ref
	}
	w.manifest.Chunks = chunks[first:]
}

func (w *outputWriter) loadChunk(id int64) *model.OutputBatch {
	chunk := entry.Load(w.logs.chunks.Get, id)
	if chunk == nil || chunk.Output == nil {
		entry.Abort(fmt.Errorf("job %d: output chunk %d is missing", w.job.ID, id))
	}
	return chunk.Output
}

func (w *outputWriter) putChunk(id int64, attempt int, batch model.OutputBatch) record.LogChunkRef {
	w.logs.chunks.Put(id, &model.LogChunk{Output: &batch})
	w.changed = true
	return record.LogChunkRef{ID: id, Bytes: len(batch.Values), Attempt: attempt, Offset: batch.Offset, End: batch.End}
}

func (w *outputWriter) removeChunk(id int64) {
	w.logs.chunks.Remove(id)
	w.changed = true
}
