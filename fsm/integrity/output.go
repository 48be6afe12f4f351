package integrity

import (
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// outputChunkSummary is the logChunkSummary of a chunk of stored output.
type outputChunkSummary struct {
	id          int64
	bytes       int
	offset, end int64
}

// addOutputManifest adds the chunks of a job's output to logChunkBalance, and reports whether they are in order
// and have the recorded size.
func (c *checker) addOutputManifest(manifest *record.LogManifest) bool {
	var previous record.LogChunkRef
	var bytes int64
	for _, ref := range manifest.Chunks {
		follows := ref.Attempt > previous.Attempt || ref.Attempt == previous.Attempt && ref.Offset >= previous.End
		if !follows || ref.Attempt < 1 {
			return false
		}
		addToHash(&c.logChunkBalance, outputChunkSummary{id: ref.ID, bytes: ref.Bytes, offset: ref.Offset, end: ref.End})
		bytes += int64(ref.Bytes)
		previous = ref
	}
	return bytes == manifest.TailBytes && manifest.HeadBytes == 0
}

// subtractOutputChunk subtracts a chunk of output from logChunkBalance, and reports whether its values fill it.
func (c *checker) subtractOutputChunk(id int64, batch *model.OutputBatch) bool {
	subtractFromHash(&c.logChunkBalance, outputChunkSummary{id: id, bytes: len(batch.Values), offset: batch.Offset, end: batch.End})
	end := batch.Offset
	for v := range batch.All() {
		end = v.End()
	}
	return end == batch.End && batch.Offset >= 0 && batch.Offset < end
}
