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

	"github.com/orrery-io/orrery/internal/wire"
)

// inputWindow is how much of a caller's input may wait for its handler, in bytes, apart from the
// last chunk.
const inputWindow = 256 << 10

// input is what a caller sends while the handler runs. Nothing comes before the handler reads.
type input struct {
	call *call
	wake chan struct{} // capacity 1

	// reading is held by who reads.
	reading sync.Mutex
	rest    []byte // of the chunk that is being read
	last    bool   // rest is of the last chunk
	// granted is how much the node was allowed to send in all, read how much of it was read.
	granted, read int64

	mu     sync.Mutex
	chunks []*wire.Chunk
}

// Read implements io.Reader.
func (in *input) Read(p []byte) (int, error) {
	in.reading.Lock()
	defer in.reading.Unlock()
	if len(p) == 0 {
		return 0, nil
	}
	for len(in.rest) == 0 {
		if in.last {
			return 0, io.EOF
		}
		if err := in.next(); err != nil {
			return 0, err
		}
	}
	n := copy(p, in.rest)
	in.rest = in.rest[n:]
	return n, nil
}

// WriteTo implements io.WriterTo: io.Copy needs no buffer of its own.
func (in *input) WriteTo(w io.Writer) (n int64, err error) {
	in.reading.Lock()
	defer in.reading.Unlock()
	for {
		if len(in.rest) > 0 {
			m, err := w.Write(in.rest)
			n += int64(m)
			if in.rest = in.rest[m:]; err != nil {
				return n, err
			}
		}
		if in.last {
			return n, nil
		}
		if err := in.next(); err != nil {
			return n, err
		}
	}
}

// next waits for a chunk, and gives credit for more when half of it was read.
func (in *input) next() error {
	if in.granted-in.read <= inputWindow/2 {
		more := inputWindow - (in.granted - in.read)
		in.granted += more
		in.call.out.send(wire.Message{Credit: &wire.Credit{Call: in.call.id, Bytes: more}})
	}
	for {
		in.mu.Lock()
		if len(in.chunks) > 0 {
			c := in.chunks[0]
			in.chunks[0] = nil
			in.chunks = in.chunks[1:]
			in.mu.Unlock()
			in.read += c.Cost()
			in.last = c.End
			if in.rest = c.Bytes; len(c.Data) > 0 {
				in.rest = append(c.Data, '\n')
			}
			return nil
		}
		in.mu.Unlock()
		select {
		case <-in.wake:
		case <-in.call.ctx.Done():
			return context.Cause(in.call.ctx)
		}
	}
}

// add takes a chunk from the node.
func (in *input) add(c *wire.Chunk) {
	in.mu.Lock()
	in.chunks = append(in.chunks, c)
	in.mu.Unlock()
	select {
	case in.wake <- struct{}{}:
	default:
	}
}

// chunk gives a call what its caller sends.
func (cs *calls) chunk(m *wire.Chunk) {
	cs.mu.Lock()
	c := cs.open[m.Call]
	cs.mu.Unlock()
	if c != nil && c.input != nil {
		c.input.add(m)
	}
}

// Input returns what the caller sends while the handler runs, as it comes; the caller is slowed down
// to the pace at which it is read. JSON values come a line each. Of a job, and of a call whose
// caller sends nothing, it is empty. When the caller breaks off, ctx of the handler ends, and
// reading fails with its cause.
func (j *RawJob) Input() io.Reader {
	if c, ok := j.caller(); ok && c.input != nil {
		return c.input
	}
	return strings.NewReader("")
}

// Values yields the JSON values that the caller sends while the handler runs, decoded: see
// RawJob.Input. An error is the last.
func Values[T any](j *RawJob) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		dec := json.NewDecoder(j.Input())
		for {
			var v T
			err := dec.Decode(&v)
			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				if jsonFault(err) {
					err = Permanent(&Error{Kind: "bad_input", Message: fmt.Sprintf("the input %s", explainJSON(err)), Err: err})
				}
				yield(v, err)
				return
			}
			if !yield(v, nil) {
				return
			}
		}
	}
}

// jsonFault reports whether a value was wrong, and not the way that it came.
func jsonFault(err error) bool {
	_, syntax := errors.AsType[*json.SyntaxError](err)
	_, kind := errors.AsType[*json.UnmarshalTypeError](err)
	return syntax || kind || errors.Is(err, io.ErrUnexpectedEOF)
}
