package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"sync"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// inputWindowBytes is the flow control window for a call's input. The node pauses when it has sent
// this many bytes that the handler has not read yet. The node's last chunk before a pause may go
// over the limit.
const inputWindowBytes = 256 << 10

// callInput buffers the input that a caller streams to a running handler. The node sends no input
// until the handler starts reading.
type callInput struct {
	call       *activeCall
	chunkAdded chan struct{} // signals a new chunk; capacity 1

	// readMu serializes calls to Read.
	readMu      sync.Mutex
	unread      []byte // remainder of the current chunk
	atLastChunk bool   // set once the final chunk has been moved from the queue to the "unread" buffer
	// grantedBytes is the total number of bytes that the node has been allowed to send (its flow
	// control credit). consumedBytes is how many of those bytes the handler has read.
	grantedBytes, consumedBytes int64

	mu           sync.Mutex
	queuedChunks []*wire.Chunk
}

// Read implements io.Reader.
func (in *callInput) Read(p []byte) (int, error) {
	in.readMu.Lock()
	defer in.readMu.Unlock()
	if len(p) == 0 {
		return 0, nil
	}

	for len(in.unread) == 0 {
		if in.atLastChunk {
			return 0, io.EOF
		}
		if err := in.waitForChunk(); err != nil {
			return 0, err
		}
	}

	n := copy(p, in.unread)
	in.unread = in.unread[n:]
	return n, nil
}

// waitForChunk waits for the next chunk of input. If the handler has read at least half of the flow
// control window, waitForChunk first grants the node more credit.
func (in *callInput) waitForChunk() error {
	// A disconnect cancels the call, and the next connection reuses call IDs. Credit for a cancelled call could
	// therefore reach a different call.
	if err := in.call.cancellationCause(); err != nil {
		return err
	}

	outstanding := in.grantedBytes - in.consumedBytes
	if outstanding <= inputWindowBytes/2 {
		more := inputWindowBytes - outstanding
		in.grantedBytes += more
		in.call.sendQueue.queueControl(wire.Message{Credit: &wire.Credit{CallID: in.call.id, Bytes: more}})
	}

	for {
		if chunk := in.takeChunk(); chunk != nil {
			in.consumedBytes += chunk.CreditCost()
			in.atLastChunk = chunk.EndOfInput
			in.unread = chunk.Bytes
			if len(chunk.Data) > 0 {
				in.unread = append(chunk.Data, '\n') // the chunk holds a JSON value instead of raw bytes
			}
			return nil
		}

		if !chanutil.Wait(in.call.ctx, in.chunkAdded) {
			return context.Cause(in.call.ctx)
		}
	}
}

// takeChunk removes the oldest queued chunk. It returns nil if there is none.
func (in *callInput) takeChunk() *wire.Chunk {
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(in.queuedChunks) == 0 {
		return nil
	}
	chunk := in.queuedChunks[0]
	in.queuedChunks[0] = nil
	in.queuedChunks = in.queuedChunks[1:]
	return chunk
}

// addChunk queues a chunk received from the node.
func (in *callInput) addChunk(c *wire.Chunk) {
	in.mu.Lock()
	in.queuedChunks = append(in.queuedChunks, c)
	in.mu.Unlock()
	chanutil.Notify(in.chunkAdded)
}

// handleChunk passes a chunk of input to its call.
func (cr *callRegistry) handleChunk(m *wire.Chunk) {
	cr.mu.Lock()
	c := cr.callsByID[m.CallID]
	cr.mu.Unlock()
	if c != nil && c.input != nil {
		c.input.addChunk(m)
	}
}

// Input returns a reader for the data that the caller streams to the handler of a call. Each JSON
// value is followed by a newline. Flow control keeps the caller from sending faster than the
// handler reads.
//
// The reader is empty for a job, and for a call without streamed input. If the caller cancels the
// call or disconnects, the handler's context is cancelled. Reads then return the context's
// cancellation cause.
func (j *RawJob) Input() io.Reader {
	if c, ok := j.asCall(); ok && c.input != nil {
		return c.input
	}
	return strings.NewReader("")
}

// InputValues returns an iterator that decodes the JSON values in [RawJob.Input]. The iteration
// stops at the end of the input or after the first error. A value that cannot be decoded into T
// yields a permanent error of kind "bad_input".
func InputValues[T any](j *RawJob) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		dec := json.NewDecoder(j.Input())
		for {
			var text json.RawMessage
			err := dec.Decode(&text)
			if errors.Is(err, io.EOF) {
				return
			}

			var value T
			if err == nil {
				err = jsonvalue.Decode(text, &value)
			}
			if err != nil {
				if isJSONDecodeError(err) {
					err = Permanent(&Error{
						Kind:    "bad_input",
						Message: fmt.Sprintf("the input %s", describeJSONError(err)),
						Err:     err,
					})
				}
				yield(value, err)
				return
			}
			if !yield(value, nil) {
				return
			}
		}
	}
}

// isJSONDecodeError reports whether err was caused by invalid input rather than by a failed read.
func isJSONDecodeError(err error) bool {
	_, isSyntaxError := errors.AsType[*json.SyntaxError](err)
	_, isTypeError := errors.AsType[*json.UnmarshalTypeError](err)
	return isSyntaxError || isTypeError || errors.Is(err, io.ErrUnexpectedEOF)
}
