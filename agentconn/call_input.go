package agentconn

import (
	"context"
	"io"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// CallAgentsRequest describes an RPC to one or more agents.
type CallAgentsRequest struct {
	Agents []*model.Agent
	Call   wire.Call
	// Input is the caller's input stream, or nil if there is none.
	Input *CallInput
}

// CallInput buffers the input that a caller streams to agents during a call. Every reader receives
// all of the input, so the caller can write only as fast as the slowest reader reads. The buffer
// holds at most callFlowWindowBytes plus one chunk. A CallInput is safe for concurrent use.
type CallInput struct {
	mu sync.Mutex
	// chunks holds the chunks that at least one reader still has to read. firstChunkIndex is the
	// position of chunks[0] in the whole stream.
	chunks          []wire.Chunk
	firstChunkIndex int
	bufferedBytes   int64
	// readerPositions maps each open reader to the index of its next chunk.
	readerPositions map[*CallInputReader]int
	readStarted     bool // some reader has called Next
	ended           bool
	// stateChanged is closed and replaced to wake the goroutines that wait for a change.
	stateChanged chan struct{}
}

// NewCallInput returns an empty CallInput. Add chunks with Put, then call End.
func NewCallInput() *CallInput {
	return &CallInput{readerPositions: make(map[*CallInputReader]int), stateChanged: make(chan struct{})}
}

// WaitForReader waits until a reader calls Next. If ctx ends first, it returns context.Cause(ctx).
func (in *CallInput) WaitForReader(ctx context.Context) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.waitUntil(ctx, func() bool { return in.readStarted })
}

// Put waits for buffer space and appends a chunk, which the caller must not modify afterward. If
// ctx ends first, it returns context.Cause(ctx).
func (in *CallInput) Put(ctx context.Context, chunk wire.Chunk) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	if err := in.waitUntil(ctx, func() bool { return in.bufferedBytes < callFlowWindowBytes }); err != nil {
		return err
	}

	in.chunks = append(in.chunks, chunk)
	in.bufferedBytes += chunk.CreditCost()
	in.wakeWaiters()
	return nil
}

// End marks the end of the input.
func (in *CallInput) End() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.ended = true
	in.wakeWaiters()
}

// wakeWaiters wakes all goroutines that wait on stateChanged. in.mu must be held.
func (in *CallInput) wakeWaiters() {
	close(in.stateChanged)
	in.stateChanged = make(chan struct{})
}

// NewReader returns a reader that starts at the oldest buffered chunk. The caller must close the
// reader.
//
// If several readers must receive the same input, create all of them before you read from any. A
// chunk is discarded as soon as all existing readers have read it.
func (in *CallInput) NewReader() *CallInputReader {
	in.mu.Lock()
	defer in.mu.Unlock()
	r := &CallInputReader{input: in}
	in.readerPositions[r] = in.firstChunkIndex
	return r
}

// CallInputReader reads a CallInput. Only Close may be called concurrently with other methods.
type CallInputReader struct{ input *CallInput }

// Next returns the next chunk. It returns io.EOF at the end of the input, job.ErrClosed after
// Close, and context.Cause(ctx) if ctx ends.
func (r *CallInputReader) Next(ctx context.Context) (wire.Chunk, error) {
	in := r.input
	in.mu.Lock()
	defer in.mu.Unlock()

	if !in.readStarted {
		in.readStarted = true
		in.wakeWaiters()
	}

	for {
		next, open := in.readerPositions[r]
		if !open {
			return wire.Chunk{}, job.ErrClosed
		}
		if i := next - in.firstChunkIndex; i < len(in.chunks) {
			chunk := in.chunks[i]
			in.readerPositions[r]++
			in.dropConsumedChunks()
			return chunk, nil
		}
		if in.ended {
			return wire.Chunk{}, io.EOF
		}

		if err := waitUnlocked(ctx, &in.mu, in.stateChanged); err != nil {
			return wire.Chunk{}, err
		}
	}
}

// Close detaches the reader, so that the other readers no longer wait for it.
func (r *CallInputReader) Close() {
	r.input.mu.Lock()
	defer r.input.mu.Unlock()
	delete(r.input.readerPositions, r)
	r.input.dropConsumedChunks()
}

// dropConsumedChunks discards the chunks that every reader has read. If there are no readers, it
// keeps all chunks for a future reader. in.mu must be held.
func (in *CallInput) dropConsumedChunks() {
	minIndex := in.firstChunkIndex + len(in.chunks)
	for _, next := range in.readerPositions {
		minIndex = min(minIndex, next)
	}
	consumed := minIndex - in.firstChunkIndex
	if consumed == 0 || len(in.readerPositions) == 0 {
		return
	}

	for i := range in.chunks[:consumed] {
		in.bufferedBytes -= in.chunks[i].CreditCost()
	}

	clear(in.chunks[:consumed])
	in.chunks = in.chunks[consumed:]
	if len(in.chunks) == 0 {
		in.chunks = nil
	}
	in.firstChunkIndex = minIndex
	in.wakeWaiters()
}

// SendInput forwards chunks from r to the agent's handler, sending only as much as the agent's
// flow-control credit allows. It reads nothing from r until the agent first grants credit.
// SendInput returns when the input ends, the RPC finishes or ctx ends.
func (a *ActiveCall) SendInput(ctx context.Context, r *CallInputReader) {
	for a.waitForInputCredit(ctx) {
		chunk, err := r.Next(ctx)
		if err == io.EOF { //nolint:errorlint // Next returns io.EOF itself
			chunk.EndOfInput = true
		} else if err != nil {
			return
		}

		a.mu.Lock()
		a.inputCreditBytes -= chunk.CreditCost()
		finished := a.finished
		a.mu.Unlock()
		if finished {
			return
		}

		chunk.CallID = a.id
		a.session.sendToAgent([]wire.Message{{Chunk: &chunk}})
		if chunk.EndOfInput {
			return
		}
	}
}

// waitForInputCredit waits until the agent has granted credit. It returns false if the call
// finishes or ctx ends first.
func (a *ActiveCall) waitForInputCredit(ctx context.Context) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for !a.finished && a.inputCreditBytes <= 0 {
		if waitUnlocked(ctx, &a.mu, a.inputCreditAvailable) != nil {
			return false
		}
	}
	return !a.finished
}

// addInputCredit adds credit that the agent granted for the caller's input. a.mu must be held.
func (a *ActiveCall) addInputCredit(credit *wire.Credit) {
	granted := min(max(credit.Bytes, 0), callFlowWindowBytes)
	a.inputCreditBytes = min(a.inputCreditBytes+granted, callFlowWindowBytes)
	chanutil.Notify(a.inputCreditAvailable)
}

// waitUntil waits until ready returns true, or returns context.Cause(ctx). in.mu must be held.
func (in *CallInput) waitUntil(ctx context.Context, ready func() bool) (err error) {
	for err == nil && !ready() {
		err = waitUnlocked(ctx, &in.mu, in.stateChanged)
	}
	return err
}

// waitUnlocked releases mu while it waits for a signal. If ctx ends first, it returns context.Cause(ctx).
func waitUnlocked(ctx context.Context, mu *sync.Mutex, signal <-chan struct{}) error {
	mu.Unlock()
	defer mu.Lock()
	select {
	case <-signal:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
