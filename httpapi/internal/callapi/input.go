package callapi

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/internal/wire"
)

// Parameters of calls with streamed input.
const (
	// PayloadHeader has the payload of a call whose body is its input.
	PayloadHeader = "Orrery-Payload"
	// inputChunkBytes is how much of a body is read at once, in bytes.
	inputChunkBytes = 64 << 10
	// defaultInputCallTimeout is how long a call with input has when it names no time.
	defaultInputCallTimeout = 24 * time.Hour
	// inputBufferBytes is the memory for a call's buffered input, in bytes.
	inputBufferBytes = 448 << 10
	// maxBufferedInputValues is how many long input values a call can hold: one being read, one buffered, and
	// one queued for the agent.
	maxBufferedInputValues = 3
)

// errNoInputMemory is not a 429 or 503, which clients retry: the handlers are already running.
var errNoInputMemory = job.Errorf(job.TooLarge, "too_large", "this node has no memory to buffer a long value of the input").
	WithHint("send shorter values, make fewer calls at a time, or raise --memory")

// initialMemoryBytes returns the bytes that the call takes from rest.MemoryBudget.Streams when it starts.
func (c *activeCall) initialMemoryBytes() int64 {
	if c.streamedInput != nil {
		return BaseCallMemoryBytes + inputBufferBytes
	}
	return BaseCallMemoryBytes
}

// prepareInput prepares a call whose body is what the handler reads while it runs.
func (c *activeCall) prepareInput(r *http.Request) error {
	c.callMessage.StreamsInput = true
	c.streamedInput = agentconn.NewCallInput()
	if media, err := rest.CheckContentType(r, rest.MediaNDJSON); err == nil {
		c.inputIsNDJSON = media == rest.MediaNDJSON
	}
	payload := []byte(r.Header.Get(PayloadHeader))
	if len(payload) == 0 {
		return nil
	}
	if e := rest.CheckJSON("the header "+PayloadHeader, payload); e != nil {
		return e
	}
	c.callMessage.Payload = jsonscan.Trim(payload)
	return nil
}

// startStreamingInput streams the request body to the agents once one of them reads it, and cancels the call if
// that fails. Long JSON values are charged to the streams pool until stop is called, which ends the copy
// and waits for it.
func (c *activeCall) startStreamingInput(ctx context.Context, response *rest.Response, r *http.Request, streams *memory.Pool) (_ context.Context, stop func()) {
	if c.streamedInput == nil {
		return ctx, func() {}
	}
	rc := http.NewResponseController(response.ResponseWriter)
	_ = rc.EnableFullDuplex()           // HTTP/2 always is
	_ = rc.SetReadDeadline(time.Time{}) // the body is a stream that may outlast BodyTimeout
	if r.ProtoMajor == 1 {
		response.Header().Set("Connection", "close") // what is left of the body is no request
	}
	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	long := &longInputReservation{pool: streams}
	go func() {
		defer close(done)
		if c.streamedInput.WaitForReader(ctx) != nil {
			return
		}
		copyTo := copyRawInput
		if c.inputIsNDJSON {
			copyTo = long.copyJSONLines
		}
		if err := copyTo(ctx, c.streamedInput, r.Body); err != nil {
			cancel(err)
			return
		}
		c.streamedInput.End()
	}()
	return ctx, func() {
		cancel(nil)
		_ = rc.SetReadDeadline(time.Unix(1, 0)) // ends a read that waits
		<-done
		streams.Release(long.reservedBytes)
	}
}

var errTruncatedInput = &rest.HTTPError{Cause: job.Errorf(job.Invalid, "broken_body", "the body ended early"), StatusOverride: http.StatusBadRequest}

// copyRawInput passes on raw bytes as they come.
func copyRawInput(ctx context.Context, in *agentconn.CallInput, body io.Reader) error {
	buf := make([]byte, inputChunkBytes)
	for {
		n, err := body.Read(buf)
		if n > 0 {
			part := buf[:n:n]
			if n < inputChunkBytes/2 {
				part = bytes.Clone(part)
			} else {
				buf = make([]byte, inputChunkBytes)
			}
			if err := in.Put(ctx, wire.Chunk{Bytes: part}); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return errTruncatedInput
		}
	}
}

// longInputReservation is the memory that a call has reserved for input values longer than inputChunkBytes.
type longInputReservation struct {
	pool          *memory.Pool
	reservedBytes int64
}

// reserve reports whether there is memory for values of size bytes.
func (r *longInputReservation) reserve(size int) bool {
	more := max(maxBufferedInputValues*int64(size-inputChunkBytes)-r.reservedBytes, 0)
	if !r.pool.AcquireOrReject(more) {
		return false
	}
	r.reservedBytes += more
	return true
}

// copyJSONLines copies JSON values, one per line, from body to in.
func (r *longInputReservation) copyJSONLines(ctx context.Context, in *agentconn.CallInput, body io.Reader) error {
	lines := bufio.NewReaderSize(body, inputChunkBytes)
	var line []byte
	for {
		part, err := lines.ReadSlice('\n')
		line = append(line, part...)
		switch {
		case len(line) > job.MaxPayloadBytes+1:
			return rest.TooLarge("", "a value of the input is longer than 1 MiB")
		case !r.reserve(len(line)):
			return errNoInputMemory
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case err != nil && !errors.Is(err, io.EOF):
			return errTruncatedInput
		}
		if value := jsonscan.Trim(line); len(value) > 0 {
			if e := rest.CheckJSON("a line of the input", value); e != nil {
				return e
			}
			if err := in.Put(ctx, wire.Chunk{Data: value}); err != nil {
				return err
			}
			line = nil
		}
		if err != nil {
			return nil //nolint:nilerr // the body has ended
		}
	}
}
