package link

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/tinylib/msgp/msgp"
)

// targetFrameBytes is the size at which the writer starts a new frame. It is large enough to
// amortize the overhead of a frame, and small enough not to delay later messages.
const targetFrameBytes = 128 << 10

// maxRetainedBufferBytes keeps a connection from retaining the buffer of an unusually large message.
const maxRetainedBufferBytes = 4 * targetFrameBytes

// A frame starts with a MessagePack array header: a type byte and a 32-bit length.
const (
	msgpackArray32   = 0xdd
	frameHeaderBytes = 5
)

var errMalformedFrame = errors.New("malformed frame")

// beginFrame resets b to a frame header with a message count of zero.
func beginFrame(b []byte) []byte { return append(b[:0], msgpackArray32, 0, 0, 0, 0) }

// endFrame writes the message count into the frame header.
func endFrame(b []byte, count int) []byte {
	binary.BigEndian.PutUint32(b[1:frameHeaderBytes], uint32(count))
	return b
}

// decodeFrame passes each message of a frame to the handle function, and stops at the first error.
// The message bodies point into b. decodeFrame is safe on hostile input, because it never allocates
// based on a size that the sender claims.
func decodeFrame(b []byte, handle func(*message)) error {
	count, b, err := msgp.ReadArrayHeaderBytes(b)
	if err != nil {
		return fmt.Errorf("%w: not an array", errMalformedFrame)
	}

	for i := range count {
		var msg message
		b, err = msg.UnmarshalMsg(b)
		if err != nil {
			return fmt.Errorf("%w: message %d of %d: %w", errMalformedFrame, i, count, err)
		}
		handle(&msg)
	}

	if len(b) > 0 {
		return fmt.Errorf("%w: %d trailing bytes", errMalformedFrame, len(b))
	}
	return nil
}
