package agentconn

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

const (
	// maxRetainedBytesPerAttempt limits how much of an attempt's output stays in memory after it
	// has been read. The output is kept for readers that attach later or reconnect.
	// Config.MaxRetainedOutputBytes limits the total for all attempts.
	maxRetainedBytesPerAttempt = 1 << 20
	// outputOverheadBytes is the memory charged for an attemptOutput, excluding its chunks.
	outputOverheadBytes = 1 << 10
	// chunkOverheadBytes is the memory charged for a stored chunk in addition to its CreditCost.
	chunkOverheadBytes = 128
	// maxOutputWindowBytes is the largest flow control window for an attempt's output. As long as
	// the readers keep up, the window doubles until it reaches this size.
	maxOutputWindowBytes = 2 << 20
	// finishedOutputTTL is how long output is retained after the attempt ends or its agent
	// disconnects.
	finishedOutputTTL = time.Minute
)

// outputRegistry buffers the streamed output of jobs, by attempt.
type outputRegistry struct {
	outputCount atomic.Int64 // allows skipping the lock when there are no outputs

	mu         sync.Mutex
	byAttempt  map[attemptKey]*attemptOutput
	totalBytes int64
	// maxTotalBytes is Config.MaxRetainedOutputBytes. While the buffered output exceeds this limit,
	// chunks are discarded as soon as they have been read.
	maxTotalBytes int64
}

// attemptOutput buffers the output of one attempt. It is guarded by outputRegistry.mu.
type attemptOutput struct {
	attemptKey
	agentKey string // the attempt's agent, or "" until it has sent output or disconnected

	// The session field is the session that sent the latest chunk, or nil if that session has
	// ended.
	//
	// creditUsedBytes and creditWindowBytes implement flow control. creditUsedBytes rises when the
	// agent sends a chunk, and falls when the node grants the agent more credit. While it exceeds
	// creditWindowBytes, the agent must not send another chunk.
	session                            *session
	creditUsedBytes, creditWindowBytes int64
	// creditAdjustment is added to the next grant. It is the cost of the received chunks minus that of
	// the stored chunks, which differ when masking moves bytes between chunks.
	creditAdjustment int64
	// chunks holds the retained chunks. firstChunkIndex is the stream index of chunks[0].
	chunks          []wire.Chunk
	firstChunkIndex int
	bufferedBytes   int64
	// firstUncreditedChunk is the index of the first chunk whose credit has not been returned to
	// the agent.
	firstUncreditedChunk int
	readers              map[*OutputReader]struct{}
	// readerCountByChunkIndex records where the readers are in the stream. For example, {7: 2}
	// means that two readers will read chunk 7 next. The job's handler can write output only as
	// fast as the slowest of these readers reads. Lossy readers are left out (see
	// OutputOptions.Lossy).
	readerCountByChunkIndex map[int]int
	attemptEnded            bool
	// stateChanged is closed and replaced when a chunk arrives or the stream ends.
	stateChanged chan struct{}
}

// getOrCreate returns the output of an attempt, creating it if necessary. r.mu must be held.
func (r *outputRegistry) getOrCreate(a attemptKey) *attemptOutput {
	o := r.byAttempt[a]
	if o == nil {
		if r.byAttempt == nil {
			r.byAttempt = make(map[attemptKey]*attemptOutput)
		}
		o = &attemptOutput{
			attemptKey:              a,
			readers:                 make(map[*OutputReader]struct{}),
			readerCountByChunkIndex: make(map[int]int),
			stateChanged:            make(chan struct{}),
		}
		r.byAttempt[a] = o
		r.totalBytes += outputOverheadBytes
		r.outputCount.Add(1)
	}
	return o
}

// handleOutputChunk stores a chunk of job output and wakes its readers.
func (s *session) handleOutputChunk(c *wire.Chunk) *closeReason {
	a := attemptKey{c.Job, c.Fence}
	if c.OutputLength() == 0 {
		return nil
	}
	mask, assigned := s.assignedAttemptMask(a)
	if !assigned {
		s.hub.metrics.unexpectedMessages.WithLabelValues("chunk").Inc()
		return nil
	}
	if len(c.Data) > 0 && !c.Data.Valid() {
		c.Data, c.Bytes = nil, append(c.Data, '\n')
	}
	c.CallID = 0
	c.LogLine = nil
	c.Progress = nil
	cost := c.CreditCost()
	flushed := mask.nextOutput(c)
	return s.storeOutput(a, cost, flushed, *c)
}

// storeOutput charges the agent cost bytes of credit, and stores the chunks that are not empty.
func (s *session) storeOutput(a attemptKey, cost int64, chunks ...wire.Chunk) *closeReason {
	r := &s.hub.jobOutputs
	r.mu.Lock()
	defer r.mu.Unlock()
	o := r.getOrCreate(a)
	if o.session != s {
		o.session = s
		o.agentKey = s.agentKey
		// Flow control starts over, because credit belongs to one connection.
		o.creditAdjustment = 0
		o.creditUsedBytes = 0
		o.creditWindowBytes = wire.InitialOutputCredit
		o.firstUncreditedChunk = o.endChunkIndex()
	}
	if cost > 0 && o.creditUsedBytes > o.creditWindowBytes {
		return protocolViolationReason("credit_exceeded", "the agent exceeded its flow control credit for job output", websocket.StatusPolicyViolation, false)
	}
	o.creditUsedBytes += cost
	o.creditAdjustment += cost
	for _, c := range chunks {
		if c.OutputLength() == 0 {
			continue
		}
		if n := len(o.chunks); n > 0 {
			c.OutputOffset = max(c.OutputOffset, o.chunks[n-1].OutputOffset+o.chunks[n-1].OutputLength())
		}
		c.OutputOffset = max(c.OutputOffset, 0)
		o.chunks = append(o.chunks, c)
		o.creditAdjustment -= c.CreditCost()
		o.bufferedBytes += c.CreditCost()
		r.totalBytes += c.CreditCost() + chunkOverheadBytes
	}
	o.wakeReaders()
	r.grantCreditAndTrim(o)
	return nil
}

func (o *attemptOutput) endChunkIndex() int { return o.firstChunkIndex + len(o.chunks) }

func (o *attemptOutput) wakeReaders() {
	close(o.stateChanged)
	o.stateChanged = make(chan struct{})
}

// grantCreditAndTrim updates flow control and frees memory, in three steps:
//   - It returns credit to the agent for the chunks that all non-lossy readers
//     have read. Normally it waits until it can return at least half of the
//     initial window at once.
//   - If the readers have caught up and memory allows, it doubles the window.
//   - While a retention limit is exceeded, it discards the oldest chunks that
//     have already been read.
//
// r.mu must be held.
func (r *outputRegistry) grantCreditAndTrim(o *attemptOutput) {
	if r.byAttempt[o.attemptKey] != o {
		return // o was removed, so its bytes are no longer in r.totalBytes
	}
	read := o.endChunkIndex()
	for next := range o.readerCountByChunkIndex {
		read = min(read, next)
	}
	more := o.creditAdjustment
	for i := max(o.firstUncreditedChunk, o.firstChunkIndex); i < read; i++ {
		more += o.chunks[i-o.firstChunkIndex].CreditCost()
	}
	if more >= wire.InitialOutputCredit/2 || r.totalBytes > r.maxTotalBytes || o.attemptEnded {
		o.firstUncreditedChunk = max(o.firstUncreditedChunk, read)
		o.creditAdjustment = min(more, 0)
		more = max(more, 0)
		o.creditUsedBytes -= more
		if more > 0 && o.session != nil && !o.attemptEnded {
			readersKeepUp := read == o.endChunkIndex() && len(o.readers) > 0
			if readersKeepUp && o.creditWindowBytes < maxOutputWindowBytes && r.totalBytes < r.maxTotalBytes/2 {
				more += o.creditWindowBytes
				o.creditWindowBytes *= 2
			}
			o.session.sendToAgent([]wire.Message{{Credit: &wire.Credit{Job: o.jobID, Fence: o.fence, Bytes: more}}})
		}
	}
	n := 0
	for ; o.firstChunkIndex+n < min(read, o.firstUncreditedChunk) && r.mustDiscard(o, o.firstChunkIndex+n); n++ {
		cost := o.chunks[n].CreditCost()
		o.bufferedBytes -= cost
		r.totalBytes -= cost + chunkOverheadBytes
	}
	if n > 0 {
		clear(o.chunks[:n])
		o.chunks = o.chunks[n:]
		o.firstChunkIndex += n
		if len(o.chunks) == 0 {
			o.chunks = nil // release the backing array
		}
	}
}

// mustDiscard reports whether a retention limit requires discarding the oldest chunk of o, which has
// the given index. Chunks that a lossy reader has yet to read may double the total. Otherwise, a
// full registry would discard them before even the fastest reader woke up.
func (r *outputRegistry) mustDiscard(o *attemptOutput, index int) bool {
	switch {
	case o.bufferedBytes > maxRetainedBytesPerAttempt, r.totalBytes > 2*r.maxTotalBytes:
		return true
	case r.totalBytes <= r.maxTotalBytes:
		return false
	}
	for reader := range o.readers {
		if reader.nextChunkIndex <= index {
			return false
		}
	}
	return true
}

// endOutput handles a result. It ignores the result of another agent's attempt.
func (s *session) endOutput(result *wire.Result) {
	a := attemptKey{result.Job, result.Fence}
	mask, assigned := s.assignedAttemptMask(a)
	if flushed := mask.nextOutput(&wire.Chunk{Job: a.jobID, Fence: a.fence}); assigned && len(flushed.Bytes) > 0 {
		s.storeOutput(a, 0, flushed)
	}
	mask.warnIfOutputMasked(result)

	r := &s.hub.jobOutputs
	if r.outputCount.Load() == 0 {
		return
	}
	if assigned || s.hasOutput(a) && s.mayUseAgentID() {
		r.markAttemptEnded(a)
	}
}

// hasOutput reports whether the agent has sent output of an attempt to this node, possibly in an earlier session.
func (s *session) hasOutput(a attemptKey) bool {
	r := &s.hub.jobOutputs
	r.mu.Lock()
	defer r.mu.Unlock()
	o := r.byAttempt[a]
	return o != nil && o.agentKey == s.agentKey
}

// markAttemptEnded marks the end of an attempt's output and schedules its removal.
func (r *outputRegistry) markAttemptEnded(a attemptKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := r.byAttempt[a]
	if o == nil || o.attemptEnded {
		return
	}
	o.attemptEnded = true
	o.wakeReaders()
	if r.totalBytes > r.maxTotalBytes && len(o.readers) == 0 {
		r.remove(o)
		return
	}
	time.AfterFunc(finishedOutputTTL, func() { r.expire(o) })
}

// detachSession detaches all outputs from a closed session. The outputs are retained for
// finishedOutputTTL, because the agent may reconnect.
func (r *outputRegistry) detachSession(s *session) {
	if r.outputCount.Load() == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range r.byAttempt {
		awaited := false // readers are waiting for this session's first chunk
		if o.agentKey == "" {
			_, awaited = s.assignedAttemptMask(o.attemptKey)
		}
		if o.session != s && !awaited {
			continue
		}
		o.session = nil
		o.agentKey = s.agentKey
		o.wakeReaders()
		time.AfterFunc(finishedOutputTTL, func() { r.expireIfDetached(o) })
	}
}

// expireIfDetached removes an output unless its agent has reconnected and sent another chunk.
func (r *outputRegistry) expireIfDetached(o *attemptOutput) {
	r.mu.Lock()
	reattached := o.session != nil
	r.mu.Unlock()
	if !reattached {
		r.expire(o)
	}
}

// expire ends an output and removes it from the registry.
func (r *outputRegistry) expire(o *attemptOutput) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o.attemptEnded = true
	o.wakeReaders()
	r.remove(o)
}

// remove deletes an output from the registry. r.mu must be held.
func (r *outputRegistry) remove(o *attemptOutput) {
	if r.byAttempt[o.attemptKey] == o {
		delete(r.byAttempt, o.attemptKey)
		r.totalBytes -= o.bufferedBytes + outputOverheadBytes + chunkOverheadBytes*int64(len(o.chunks))
		r.outputCount.Add(-1)
	}
}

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
}

// OutputReader reads the streamed output of an attempt. It is not safe for concurrent use.
type OutputReader struct {
	registry       *outputRegistry
	output         *attemptOutput
	nextChunkIndex int
	byteOffset     int64
	lossy          bool
	attemptEnded   bool
}

// NewOutputReader returns a reader for the retained and future output of an attempt whose agent is
// connected to this node. The caller must close it.
func (h *Hub) NewOutputReader(opts OutputOptions) *OutputReader {
	registry := &h.jobOutputs
	registry.mu.Lock()
	defer registry.mu.Unlock()
	o := registry.getOrCreate(attemptKey{opts.Job, opts.Fence})
	r := &OutputReader{
		registry:       registry,
		output:         o,
		nextChunkIndex: o.firstChunkIndex,
		byteOffset:     opts.Offset,
		lossy:          opts.Lossy,
		attemptEnded:   opts.AttemptEnded,
	}
	o.readers[r] = struct{}{}
	r.adjustReaderCountAtChunk(+1)
	return r
}

// adjustReaderCountAtChunk updates the number of readers that are positioned at the same chunk as
// r. Pass +1 when r moves to the chunk and -1 when r leaves it. The method returns true if no
// reader remains at the chunk.
//
// Lossy readers are not counted, so for them the method returns false. The caller must hold
// outputRegistry.mu.
func (r *OutputReader) adjustReaderCountAtChunk(by int) (last bool) {
	if r.lossy {
		return false
	}
	r.output.readerCountByChunkIndex[r.nextChunkIndex] += by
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
	registry, o := r.registry, r.output
	registry.mu.Lock()
	defer registry.mu.Unlock()
	for {
		r.nextChunkIndex = max(r.nextChunkIndex, o.firstChunkIndex)
		switch {
		case r.nextChunkIndex < o.endChunkIndex():
			if c := r.takeChunk(); r.byteOffset < c.OutputOffset+c.OutputLength() {
				if skip := r.byteOffset - c.OutputOffset; skip > 0 {
					c = trimChunkPrefix(c, skip)
				}
				r.byteOffset = c.OutputOffset + c.OutputLength()
				return c, nil
			}
		case o.attemptEnded || r.attemptEnded:
			return wire.Chunk{}, io.EOF
		case o.session == nil && o.agentKey != "":
			return wire.Chunk{}, job.Errorf(job.Unavailable, "agent_gone", "the agent disconnected from this node")
		default:
			if err := waitUnlocked(ctx, &registry.mu, o.stateChanged); err != nil {
				return wire.Chunk{}, err
			}
		}
	}
}

// trimChunkPrefix returns c without its first n bytes.
func trimChunkPrefix(c wire.Chunk, n int64) wire.Chunk {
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
	registry, o := r.registry, r.output
	registry.mu.Lock()
	defer registry.mu.Unlock()
	if _, open := o.readers[r]; open {
		r.adjustReaderCountAtChunk(-1)
	}
	delete(o.readers, r)
	registry.grantCreditAndTrim(o)
	if len(o.readers) == 0 && o.agentKey == "" { // the output is empty and has no readers left, so discard it
		registry.remove(o)
	}
}

// takeChunk moves r past its next chunk and returns that chunk. outputRegistry.mu must be held.
func (r *OutputReader) takeChunk() wire.Chunk {
	c := r.output.chunks[r.nextChunkIndex-r.output.firstChunkIndex]
	last := r.adjustReaderCountAtChunk(-1)
	r.nextChunkIndex++
	r.adjustReaderCountAtChunk(+1)
	if last || r.lossy && r.registry.totalBytes > r.registry.maxTotalBytes {
		r.registry.grantCreditAndTrim(r.output)
	}
	return c
}
