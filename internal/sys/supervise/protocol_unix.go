//go:build unix

package supervise

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"strconv"
	"syscall"
)

// A frame consists of a 4-byte length, a one-byte type, and a body that depends on the type. The
// length is the combined size of the type and the body.
const (
	// Sent by the agent. cmdFiles carries the command's file descriptors and precedes cmdStart.
	cmdFiles    = 'f'
	cmdStart    = 's'
	cmdDeadline = 'u' // body: a Time
	cmdStop     = 't' // body: the grace period in nanoseconds
	cmdKill     = 'k'
	cmdDetach   = 'd' // carries the read ends of the output pipes

	// Sent by the supervisor.
	eventStarted           = 'p'
	eventStartFailed       = 'e' // body: an errno
	eventMainProcessExited = 'x' // body: an Exit; sent if the main process exits while other processes are still running
	eventFinished          = 'g' // body: an Exit
)

// errDeadlinePassed is the errno reported if the deadline passed before the command could start.
const errDeadlinePassed = syscall.ETIMEDOUT

// maxFrameBytes is the maximum size of a frame. It is large enough for the longest argument list
// that the kernel accepts.
const maxFrameBytes = 8 << 20

type frame struct {
	messageType byte
	body        []byte
}

func appendFrame(b []byte, kind byte, body []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(1+len(body)))
	return append(append(b, kind), body...)
}

var errMalformedFrame = errors.New("malformed supervisor frame")

// cutFrame splits the first frame off b. ok is false if b does not contain a complete frame.
func cutFrame(b []byte) (f frame, rest []byte, ok bool, err error) {
	if len(b) < 4 {
		return frame{}, b, false, nil
	}

	length := binary.BigEndian.Uint32(b)
	if length == 0 || length > maxFrameBytes {
		return frame{}, nil, false, errMalformedFrame
	}
	if uint32(len(b)-4) < length {
		return frame{}, b, false, nil
	}
	return frame{b[4], b[5 : 4+length]}, b[4+length:], true, nil
}

func decodeNumber(body []byte) (int64, error) { return strconv.ParseInt(string(body), 10, 64) }

// startRequest is the body of a cmdStart frame: a Command without its files, and its first deadline.
type startRequest struct {
	Path, Dir, CgroupDir string
	Argv, Env            []string
	User                 *User
	Limits               map[string]uint64
	Deadline             Time
}

// encodeBody uses gob, because arguments and environment variables need not be valid UTF-8.
func encodeBody[T startRequest | Exit](v T) []byte {
	var b bytes.Buffer
	_ = gob.NewEncoder(&b).Encode(v) // cannot fail for these types
	return b.Bytes()
}

func decodeBody[T startRequest | Exit](body []byte) (v T, err error) {
	err = gob.NewDecoder(bytes.NewReader(body)).Decode(&v)
	return v, err
}

func encodeNumber(n int64) []byte { return strconv.AppendInt(nil, n, 10) }
