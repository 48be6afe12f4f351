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
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/textfile"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Parameters of calls with streamed input.
const (
	// PayloadHeader is the header that carries a call's payload when the body is streamed input.
	PayloadHeader = "Orrery-Payload"
	// inputChunkBytes is the buffer size for reading streamed input from the request body.
	inputChunkBytes = 64 << 10
	// defaultInputCallTimeout is the default timeout of a call with streamed input.
	defaultInputCallTimeout = 24 * time.Hour
	// maxBufferedInputValues is how many input values a call can hold in memory at the same time: one queued
	// for the agent, one waiting in the buffer, and one being read from the request.
	maxBufferedInputValues = 3
)

// errNoInputMemory is returned when there is no memory for a large input value. It deliberately
// avoids the statuses 429 and 503, which make clients retry. The call's handlers are already
// running at this point, so a retry would run them twice.
var errNoInputMemory = job.Errorf(job.TooLarge, "too_large", "this node does not have enough memory to buffer a large input value").
	WithHint("send smaller values, make fewer concurrent calls, or increase --memory")

// prepareInput configures c to stream the request body to the handler, and reads the payload from
// PayloadHeader.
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
	if err := rest.CheckJSON("the "+PayloadHeader+" header", payload); err != nil {
		return err
	}
	c.callMessage.Payload = jsonscan.Trim(payload)
	return nil
}

// startStreamingInput starts a goroutine that copies the request body to the agents. The goroutine
// waits until an agent asks for input before it reads the body. If the copy fails, the returned
// context is cancelled.
//
// The returned function stops the goroutine, waits for it to exit and releases the reserved memory.
func (c *activeCall) startStreamingInput(ctx context.Context, x *rest.Exchange) (_ context.Context, stop func()) {
	if c.streamedInput == nil {
		return ctx, func() {}
	}

	controller := http.NewResponseController(x.ResponseWriter)
	_ = controller.EnableFullDuplex()           // ignore the error, because HTTP/2 is full duplex without this call
	_ = controller.SetReadDeadline(time.Time{}) // the body is a stream that may outlast BodyTimeout
	if x.Request.ProtoMajor == 1 {
		x.Header().Set("Connection", "close") // otherwise unread input could be parsed as the next request on this connection
	}

	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	buffered := x.NewCharge()
	go func() {
		defer close(done)
		if c.streamedInput.WaitForReader(ctx) != nil {
			return
		}

		copyTo := copyRawInput
		if c.inputIsNDJSON {
			copyTo = copyJSONLines
		}
		if err := copyTo(ctx, c.streamedInput, x.Request.Body, &buffered); err != nil {
			cancel(err)
			return
		}
		c.streamedInput.End()
	}()

	return ctx, func() {
		cancel(nil)
		_ = controller.SetReadDeadline(time.Unix(1, 0)) // interrupt a blocked read
		<-done
		buffered.Release()
	}
}

var errTruncatedInput = job.Errorf(job.Invalid, "incomplete_body", "the request body was truncated").
	WithHint("a proxy may have ended the input during a pause; in nginx, raise client_body_timeout")

// copyRawInput copies raw bytes from the request body to the call's input as they arrive.
func copyRawInput(ctx context.Context, input *agentconn.CallInput, body io.Reader, buffered *memory.Charge) error {
	buf := make([]byte, inputChunkBytes)
	for {
		n, err := body.Read(buf)
		if !buffered.Grow(memory.Unread, maxBufferedInputValues*int64(n)) {
			return errNoInputMemory
		}

		if n > 0 {
			// The input keeps the bytes that it is given, so they must not be overwritten by the next
			// read. After a short read, give it a copy. After a long one, give it the buffer and
			// allocate another.
			part := buf[:n:n]
			if n < inputChunkBytes/2 {
				part = bytes.Clone(part)
			} else {
				buf = make([]byte, inputChunkBytes)
			}
			if err := input.Put(ctx, wire.Chunk{Bytes: part}); err != nil {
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

// copyJSONLines copies JSON values, one per line, from the request body to the call's input.
func copyJSONLines(ctx context.Context, input *agentconn.CallInput, body io.Reader, buffered *memory.Charge) error {
	lines := bufio.NewReaderSize(body, inputChunkBytes)
	var line []byte
	for {
		part, err := lines.ReadSlice('\n')
		line = append(line, part...)
		switch {
		case len(line) > job.MaxPayloadBytes+len("\n"):
			return rest.TooLarge("", "an input value exceeds the limit of 1 MiB")
		case !buffered.Grow(memory.Unread, maxBufferedInputValues*int64(len(line))):
			return errNoInputMemory
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case err != nil && !errors.Is(err, io.EOF):
			return errTruncatedInput
		}

		if value := jsonscan.Trim(textfile.Decode(line)); len(value) > 0 {
			if err := rest.CheckJSON("an input line", value); err != nil {
				return err
			}
			if err := input.Put(ctx, wire.Chunk{Data: value}); err != nil {
				return err
			}
			line = nil
		}
		if err != nil {
			return nil //nolint:nilerr // err is io.EOF
		}
	}
}
