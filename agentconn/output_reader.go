package agentconn

import (
	"context"
	"io"
	"iter"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// OutputOptions selects an attempt's output and controls how it is read.
type OutputOptions struct {
	Job   job.ID    `json:"job"`
	Fence job.Fence `json:"fence"`
	// Offset is the byte offset at which to start reading.
	Offset int64 `json:"at"`
	// Lossy exempts the reader from flow control. A lossy reader that falls behind misses some
	// output instead of slowing down the job's handler.
	Lossy bool `json:"skips,omitempty"`
	// AttemptEnded is set if the attempt has already ended. The reader then returns only the
	// retained output and does not wait for more.
	AttemptEnded bool `json:"over,omitempty"`
	// MarksGaps makes the reader return an empty chunk at the end of the output if the node no longer has the bytes before
	// it. The caller can then look for them in storage, without waiting for the next chunk.
	MarksGaps bool `json:"gaps,omitempty"`
}

// OutputReader reads the streamed output of an attempt. It is not safe for concurrent use.
type OutputReader struct {
	registry       *outputRegistry
	output         *attemptOutput
	nextChunkIndex int
	byteOffset     int64
	lossy          bool
	attemptEnded   bool
	marksGaps      bool
	// backlog holds chunks that have left the buffer, but that the leader has not stored yet.
	backlog []wire.Chunk
}

// NewOutputReader returns a reader for the retained and future output of an attempt whose agent is
// connected to this node. The caller must close it.
func (h *Hub) NewOutputReader(opts OutputOptions) *OutputReader {
	registry := &h.jobOutputs
	registry.mu.Lock()
	defer registry.mu.Unlock()

	output := registry.getOrCreate(attemptKey{opts.Job, opts.Fence})
	reader := &OutputReader{
		registry:       registry,
		output:         output,
		nextChunkIndex: output.firstChunkIndex,
		byteOffset:     opts.Offset,
		lossy:          opts.Lossy,
		attemptEnded:   opts.AttemptEnded,
		marksGaps:      opts.MarksGaps,
	}
	output.readers[reader] = struct{}{}
	reader.adjustReaderCountAtChunk(+1)
	return reader
}

// adjustReaderCountAtChunk updates the number of readers that are positioned at the same chunk as
// r. Pass +1 when r moves to the chunk and -1 when r leaves it. The method returns true if no
// reader remains at the chunk.
//
// Lossy readers are not counted, so for them the method returns false. The caller must hold
// outputRegistry.mu.
func (r *OutputReader) adjustReaderCountAtChunk(delta int) (last bool) {
	if r.lossy {
		return false
	}
	r.output.readerCountByChunkIndex[r.nextChunkIndex] += delta
	if r.output.readerCountByChunkIndex[r.nextChunkIndex] > 0 {
		return false
	}
	delete(r.output.readerCountByChunkIndex, r.nextChunkIndex)
	return true
}

// Next returns the next chunk, which the caller must not modify. If the chunk's OutputOffset is
// past the end of the previous chunk, the output in between was lost.
//
// Next returns these errors:
//   - io.EOF after the last chunk of an attempt that has ended.
//   - An error of kind job.Unavailable if the agent has disconnected from this
//     node.
//   - context.Cause(ctx) if ctx ends.
func (r *OutputReader) Next(ctx context.Context) (wire.Chunk, error) {
	registry, output := r.registry, r.output
	registry.mu.Lock()
	defer registry.mu.Unlock()
	for {
		// A lossy reader skips the chunks that were discarded before it could read them.
		r.nextChunkIndex = max(r.nextChunkIndex, output.firstChunkIndex)
		r.fillBacklog()
		switch {
		case len(r.backlog) > 0, r.nextChunkIndex < output.endChunkIndex():
			chunk := r.takeChunk()
			endOffset := chunk.OutputOffset + chunk.OutputLength()
			if endOffset <= r.byteOffset {
				continue
			}
			chunk = trimChunkBefore(chunk, r.byteOffset)
			r.byteOffset = endOffset
			return chunk, nil
		case r.marksGaps && r.byteOffset < output.endOffset:
			r.byteOffset = output.endOffset
			return wire.Chunk{Job: output.jobID, Fence: output.fence, OutputOffset: output.endOffset}, nil
		case output.attemptEnded || r.attemptEnded:
			return wire.Chunk{}, io.EOF
		case output.session == nil && output.agentKey != "":
			return wire.Chunk{}, job.Errorf(job.Unavailable, "agent_gone", "the agent disconnected from this node")
		default:
			if err := waitUnlocked(ctx, &registry.mu, output.stateChanged); err != nil {
				return wire.Chunk{}, err
			}
		}
	}
}

// fillBacklog takes the reader's next chunks from the unstored output, if the buffer has discarded them.
// outputRegistry.mu must be held.
func (r *OutputReader) fillBacklog() {
	output := r.output
	bufferedFrom := output.endOffset
	if r.nextChunkIndex < output.endChunkIndex() {
		bufferedFrom = output.chunks[r.nextChunkIndex-output.firstChunkIndex].OutputOffset
	}
	if len(r.backlog) > 0 || r.byteOffset >= bufferedFrom {
		return
	}
	if batch := output.unstored.batchAfter(r.byteOffset); batch.Offset < bufferedFrom {
		r.backlog = slices.Collect(OutputChunks(batch, r.byteOffset))
	}
}

// OutputChunks returns the output in batch from the given offset on. The caller must not modify the chunks.
func OutputChunks(batch model.OutputBatch, offset int64) iter.Seq[wire.Chunk] {
	return func(yield func(wire.Chunk) bool) {
		for v := range batch.All() {
			chunk := wire.Chunk{OutputOffset: v.Offset, PrecedingLogSeq: v.LogSeq, Data: v.Data}
			if v.End() > offset && !yield(trimChunkBefore(chunk, offset)) {
				return
			}
		}
	}
}

// trimChunkBefore returns c without its bytes before offset, which must precede its end. The rest of a JSON chunk is no
// longer JSON, so it becomes raw bytes, including the newline that follows Data. Other readers share Data, so it is copied.
func trimChunkBefore(c wire.Chunk, offset int64) wire.Chunk {
	n := offset - c.OutputOffset
	if n <= 0 {
		return c
	}
	if len(c.Data) > 0 {
		c.Bytes = append(c.Data[n:len(c.Data):len(c.Data)], '\n')
		c.Data = nil
	} else {
		c.Bytes = c.Bytes[n:]
	}
	c.OutputOffset += n
	return c
}

// Close detaches the reader, so that it no longer slows down the handler.
func (r *OutputReader) Close() {
	registry, output := r.registry, r.output
	registry.mu.Lock()
	defer registry.mu.Unlock()
	if _, open := output.readers[r]; open {
		r.adjustReaderCountAtChunk(-1)
	}
	delete(output.readers, r)
	registry.grantCreditAndTrim(output)
	if len(output.readers) == 0 && output.agentKey == "" { // the output is empty and has no readers left, so discard it
		registry.remove(output)
	}
}

// takeChunk moves r past its next chunk and returns that chunk. outputRegistry.mu must be held.
func (r *OutputReader) takeChunk() wire.Chunk {
	if len(r.backlog) > 0 {
		chunk := r.backlog[0]
		r.backlog = r.backlog[1:]
		return chunk
	}

	chunk := r.output.chunks[r.nextChunkIndex-r.output.firstChunkIndex]
	wasLastAtChunk := r.adjustReaderCountAtChunk(-1)
	r.nextChunkIndex++
	r.adjustReaderCountAtChunk(+1)

	mayFreeChunks := wasLastAtChunk || (r.lossy && r.registry.totalBytes > r.registry.maxTotalBytes)
	if mayFreeChunks {
		r.registry.grantCreditAndTrim(r.output)
	}
	return chunk
}
