package agentconn

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

const (
	// maxRetainedBytesPerAttempt is how much of an attempt's output, in bytes, is kept for late and reconnecting readers
	// after the current ones have read it. Config.MaxRetainedOutputBytes limits the total.
	maxRetainedBytesPerAttempt = 1 << 20
	// outputOverheadBytes is the memory that an attempt's output needs apart from its chunks.
	outputOverheadBytes = 1 << 10
	// chunkOverheadBytes is the memory that a stored chunk needs beyond its credit.
	chunkOverheadBytes = 128
	// maxOutputWindowBytes is how much credit an agent has at most for an attempt, while those who follow wait for it.
	maxOutputWindowBytes = 2 << 20
	// finishedOutputTTL is for how long it is kept after the attempt has ended.
	finishedOutputTTL = time.Minute
)

// outputRegistry are what handlers send for whoever follows their jobs, by attempt.
type outputRegistry struct {
	outputCount atomic.Int64 // so that looking costs nothing when there are none

	mu         sync.Mutex
	byAttempt  map[attemptKey]*attemptOutput
	totalBytes int64
	// maxTotalBytes is Config.MaxRetainedOutputBytes. Above it, only unread output is kept.
	maxTotalBytes int64
}

// attemptOutput is that of one attempt. outputRegistry.mu guards it.
type attemptOutput struct {
	attemptKey

	// session is the session that sent the latest chunk, or nil if it has ended. creditUsedBytes is
	// the credit that the agent has used and not been granted again, at most creditWindowBytes.
	session                            *session
	creditUsedBytes, creditWindowBytes int64
	// chunks are those that are kept; before them there were so many.
	chunks          []wire.Chunk
	firstChunkIndex int
	bufferedBytes   int64
	// firstUncreditedChunk is the number of the first part that was not given credit for again.
	firstUncreditedChunk int
	readers              map[*OutputReader]struct{}
	// readerCountByChunkIndex counts the readers that the handler waits for, by the number of their next part.
	readerCountByChunkIndex map[int]int
	attemptEnded            bool
	// stateChanged is closed and replaced when there is something new to read.
	stateChanged chan struct{}
}

// getOrCreate returns the output of an attempt, a new one when there is none; r.mu is held.
func (r *outputRegistry) getOrCreate(a attemptKey) *attemptOutput {
	o := r.byAttempt[a]
	if o == nil {
		if r.byAttempt == nil {
			r.byAttempt = make(map[attemptKey]*attemptOutput)
		}
		o = &attemptOutput{attemptKey: a, readers: make(map[*OutputReader]struct{}), readerCountByChunkIndex: make(map[int]int), stateChanged: make(chan struct{})}
		r.byAttempt[a] = o
		r.totalBytes += outputOverheadBytes
		r.outputCount.Add(1)
	}
	return o
}

// handleOutputChunk takes what a handler has sent for whoever follows its job.
func (s *session) handleOutputChunk(c *wire.Chunk) *closeReason {
	a := attemptKey{c.Job, c.Fence}
	s.mu.Lock()
	assigned := s.attempts.isAssigned(a)
	s.mu.Unlock()
	if c.OutputLength() == 0 {
		return nil
	}
	if !assigned {
		s.hub.metrics.unexpectedMessages.WithLabelValues("chunk").Inc()
		return nil
	}
	if len(c.Data) > 0 && !c.Data.Valid() {
		c.Data, c.Bytes = nil, append(c.Data, '\n')
	}
	r := &s.hub.jobOutputs
	r.mu.Lock()
	defer r.mu.Unlock()
	o := r.getOrCreate(a)
	if o.session != s {
		o.session, o.creditUsedBytes, o.creditWindowBytes, o.firstUncreditedChunk = s, 0, wire.InitialOutputCredit, o.endChunkIndex()
	}
	if o.creditUsedBytes > o.creditWindowBytes {
		return protocolViolation("credit_exceeded", "the agent has sent more of a job's output than it had credit for", websocket.StatusPolicyViolation, true)
	}
	if n := len(o.chunks); n > 0 {
		c.OutputOffset = max(c.OutputOffset, o.chunks[n-1].OutputOffset+o.chunks[n-1].OutputLength())
	}
	c.CallID, c.LogLine, c.Progress, c.OutputOffset = 0, nil, nil, max(c.OutputOffset, 0)
	cost := c.CreditCost()
	o.creditUsedBytes += cost
	o.chunks = append(o.chunks, *c)
	o.bufferedBytes += cost
	r.totalBytes += cost + chunkOverheadBytes
	o.wakeReaders()
	r.grantCreditAndTrim(o)
	return nil
}

func (o *attemptOutput) endChunkIndex() int { return o.firstChunkIndex + len(o.chunks) }

func (o *attemptOutput) wakeReaders() {
	close(o.stateChanged)
	o.stateChanged = make(chan struct{})
}

// grantCreditAndTrim gives the agent credit for what all who follow have read, half the first window
// at a time, and more when they wait for it; and forgets what need not be kept; r.mu is held.
func (r *outputRegistry) grantCreditAndTrim(o *attemptOutput) {
	if r.byAttempt[o.attemptKey] != o {
		return // it was removed, and no longer counts
	}
	read := o.endChunkIndex()
	for next := range o.readerCountByChunkIndex {
		read = min(read, next)
	}
	var more int64
	for i := max(o.firstUncreditedChunk, o.firstChunkIndex); i < read; i++ {
		more += o.chunks[i-o.firstChunkIndex].CreditCost()
	}
	if more >= wire.InitialOutputCredit/2 || r.totalBytes > r.maxTotalBytes || o.attemptEnded {
		o.firstUncreditedChunk = max(o.firstUncreditedChunk, read)
		if o.creditUsedBytes -= more; more > 0 && o.session != nil && !o.attemptEnded {
			if read == o.endChunkIndex() && len(o.readers) > 0 && o.creditWindowBytes < maxOutputWindowBytes && r.totalBytes < r.maxTotalBytes/2 {
				more += o.creditWindowBytes
				o.creditWindowBytes *= 2
			}
			o.session.sendToAgent([]wire.Message{{Credit: &wire.Credit{Job: o.jobID, Fence: o.fence, Bytes: more}}})
		}
	}
	n := 0
	for ; o.firstChunkIndex+n < min(read, o.firstUncreditedChunk) && (o.bufferedBytes > maxRetainedBytesPerAttempt || r.totalBytes > r.maxTotalBytes); n++ {
		cost := o.chunks[n].CreditCost()
		o.bufferedBytes -= cost
		r.totalBytes -= cost + chunkOverheadBytes
	}
	if n > 0 {
		clear(o.chunks[:n])
		if o.chunks, o.firstChunkIndex = o.chunks[n:], o.firstChunkIndex+n; len(o.chunks) == 0 {
			o.chunks = nil // releases the array
		}
	}
}

// markAttemptEnded says that an attempt sends nothing more.
func (r *outputRegistry) markAttemptEnded(a attemptKey) {
	if r.outputCount.Load() == 0 {
		return
	}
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

// detachSession says that a session has ended. Its agent may come back, to this node or another.
func (r *outputRegistry) detachSession(s *session) {
	if r.outputCount.Load() == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range r.byAttempt {
		if o.session != s {
			continue
		}
		o.session = nil
		o.wakeReaders()
		time.AfterFunc(finishedOutputTTL, func() { r.expireIfDetached(o) })
	}
}

// expireIfDetached forgets an output whose agent has not come back.
func (r *outputRegistry) expireIfDetached(o *attemptOutput) {
	r.mu.Lock()
	reattached := o.session != nil
	r.mu.Unlock()
	if !reattached {
		r.expire(o)
	}
}

// expire ends an output for good.
func (r *outputRegistry) expire(o *attemptOutput) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o.attemptEnded = true
	o.wakeReaders()
	r.remove(o)
}

// remove takes an output out; r.mu is held.
func (r *outputRegistry) remove(o *attemptOutput) {
	if r.byAttempt[o.attemptKey] == o {
		delete(r.byAttempt, o.attemptKey)
		r.totalBytes -= o.bufferedBytes + outputOverheadBytes + chunkOverheadBytes*int64(len(o.chunks))
		r.outputCount.Add(-1)
	}
}

// OutputOptions say what of an attempt's output is read.
type OutputOptions struct {
	Job   job.ID    `json:"job"`
	Fence job.Fence `json:"fence"`
	// Offset is from which byte on.
	Offset int64 `json:"at"`
	// Lossy means that the handler does not wait for this reader, which misses what it reads too
	// slowly.
	Lossy bool `json:"skips,omitempty"`
	// AttemptEnded means that the attempt has ended: only what is there is read.
	AttemptEnded bool `json:"over,omitempty"`
}

// OutputReader reads what a handler sends for whoever follows its job. It belongs to one goroutine.
type OutputReader struct {
	registry       *outputRegistry
	output         *attemptOutput
	nextChunkIndex int
	byteOffset     int64
	lossy          bool
	attemptEnded   bool
}

// NewOutputReader returns a reader of what an attempt sends whose agent is connected here, and of what is
// kept of that. The caller closes it.
func (h *Hub) NewOutputReader(opts OutputOptions) *OutputReader {
	registry := &h.jobOutputs
	registry.mu.Lock()
	defer registry.mu.Unlock()
	o := registry.getOrCreate(attemptKey{opts.Job, opts.Fence})
	r := &OutputReader{registry: registry, output: o, nextChunkIndex: o.firstChunkIndex, byteOffset: opts.Offset, lossy: opts.Lossy, attemptEnded: opts.AttemptEnded}
	for r.nextChunkIndex < o.endChunkIndex() { // the one part in which At is, or what follows it
		if c := &o.chunks[r.nextChunkIndex-o.firstChunkIndex]; c.OutputOffset+c.OutputLength() > opts.Offset {
			break
		}
		r.nextChunkIndex++
	}
	o.readers[r] = struct{}{}
	r.adjustReaderCountAtChunk(+1)
	return r
}

// adjustReaderCountAtChunk adds the reader to those at its place, or takes it out, and reports whether it
// was the last one there; outputRegistry.mu is held.
func (r *OutputReader) adjustReaderCountAtChunk(by int) (last bool) {
	if r.lossy {
		return false
	}
	if r.output.readerCountByChunkIndex[r.nextChunkIndex] += by; r.output.readerCountByChunkIndex[r.nextChunkIndex] > 0 {
		return false
	}
	delete(r.output.readerCountByChunkIndex, r.nextChunkIndex)
	return true
}

// Next returns the next part, which the reader must not change, io.EOF when the attempt has ended,
// job.Unavailable when its agent has left this node, or the cause of ctx's end. At of the part tells whether something is missing before it.
func (r *OutputReader) Next(ctx context.Context) (wire.Chunk, error) {
	registry, o := r.registry, r.output
	for {
		registry.mu.Lock()
		if r.nextChunkIndex = max(r.nextChunkIndex, o.firstChunkIndex); r.nextChunkIndex < o.endChunkIndex() {
			c := o.chunks[r.nextChunkIndex-o.firstChunkIndex]
			last := r.adjustReaderCountAtChunk(-1)
			r.nextChunkIndex++
			r.adjustReaderCountAtChunk(+1)
			if last {
				registry.grantCreditAndTrim(o)
			}
			registry.mu.Unlock()
			if skip := r.byteOffset - c.OutputOffset; skip > 0 { // it was read up to the middle of the part
				if skip >= c.OutputLength() {
					continue
				}
				c = trimChunkPrefix(c, skip)
			}
			r.byteOffset = c.OutputOffset + c.OutputLength()
			return c, nil
		}
		ended, gone, changed := o.attemptEnded || r.attemptEnded, o.session == nil && o.endChunkIndex() > 0, o.stateChanged
		registry.mu.Unlock()
		switch {
		case ended:
			return wire.Chunk{}, io.EOF
		case gone:
			return wire.Chunk{}, job.Errorf(job.Unavailable, "agent_gone", "the agent's connection to this node has ended")
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return wire.Chunk{}, context.Cause(ctx)
		}
	}
}

// trimChunkPrefix is a part without its first n bytes.
func trimChunkPrefix(c wire.Chunk, n int64) wire.Chunk {
	if len(c.Data) > 0 {
		c.Bytes, c.Data = append(c.Data[n:len(c.Data):len(c.Data)], '\n'), nil
	} else {
		c.Bytes = c.Bytes[n:]
	}
	c.OutputOffset += n
	return c
}

// Close means that the reader wants nothing more: the handler does not wait for it.
func (r *OutputReader) Close() {
	registry, o := r.registry, r.output
	registry.mu.Lock()
	defer registry.mu.Unlock()
	if _, open := o.readers[r]; open {
		r.adjustReaderCountAtChunk(-1)
	}
	delete(o.readers, r)
	registry.grantCreditAndTrim(o)
	if len(o.readers) == 0 && o.endChunkIndex() == 0 { // nothing came
		registry.remove(o)
	}
}
