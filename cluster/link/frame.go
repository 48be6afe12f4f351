package link

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/tinylib/msgp/msgp"
)

// targetFrameBytes is where the writer begins a new frame when much waits: large enough for
// the cost of a frame not to matter, small enough not to hold up what comes after.
const targetFrameBytes = 128 << 10

// frameHeaderBytes is the size of an array header that can count any number of messages.
const frameHeaderBytes = 5

var errMalformedFrame = errors.New("the frame is malformed")

// beginFrame returns b, emptied, with room for a frame's header.
func beginFrame(b []byte) []byte { return append(b[:0], 0xdd, 0, 0, 0, 0) }

// endFrame writes how many messages follow the header.
func endFrame(b []byte, count int) []byte {
	binary.BigEndian.PutUint32(b[1:frameHeaderBytes], uint32(count))
	return b
}

// decodeFrame passes each message of a frame to handle, and stops at the first error. The message
// bodies alias b. It is safe on hostile input, because it never allocates based on a size that the
// sender claims.
func decodeFrame(b []byte, handle func(*message) error) error {
	n, b, err := msgp.ReadArrayHeaderBytes(b)
	if err != nil {
		return fmt.Errorf("%w: it is no array", errMalformedFrame)
	}
	for i := range n {
		var m message
		if b, err = m.UnmarshalMsg(b); err != nil {
			return fmt.Errorf("%w: message %d of %d: %w", errMalformedFrame, i, n, err)
		}
		if err := handle(&m); err != nil {
			return err
		}
	}
	if len(b) > 0 {
		return fmt.Errorf("%w: %d bytes follow its end", errMalformedFrame, len(b))
	}
	return nil
}
