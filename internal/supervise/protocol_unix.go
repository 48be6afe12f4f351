//go:build unix

package supervise

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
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

	// Sent by the supervisor.
	eventStarted           = 'p'
	eventStartFailed       = 'e' // body: an errno
	eventMainProcessExited = 'x' // body: an Exit; sent if the main process exits while other processes are still running
	eventAllExited         = 'g' // body: an Exit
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
	n := binary.BigEndian.Uint32(b)
	if n == 0 || n > maxFrameBytes {
		return frame{}, nil, false, errMalformedFrame
	}
	if uint32(len(b)-4) < n {
		return frame{}, b, false, nil
	}
	return frame{b[4], b[5 : 4+n]}, b[4+n:], true, nil
}

// joinNUL joins fields with NUL bytes, which cannot occur in arguments or environment variables.
func joinNUL(parts ...string) []byte { return []byte(strings.Join(parts, "\x00")) }

func formatInt(n int64) string { return strconv.FormatInt(n, 10) }

// encodeStart returns the body of a cmdStart frame.
func encodeStart(c *Command, deadline Time) []byte {
	stdin := "0"
	if c.Stdin != nil {
		stdin = "1"
	}
	parts := append([]string{formatInt(int64(deadline)), stdin, c.Path, c.Dir, encodeUser(c.User), encodeLimits(c.Limits), c.CgroupDir, strconv.Itoa(len(c.Argv))}, c.Argv...)
	return joinNUL(append(parts, c.Env...)...)
}

// startHeaderFieldCount is the number of cmdStart fields that precede the arguments.
const startHeaderFieldCount = 8

func decodeStart(body []byte) (c Command, stdin bool, deadline Time, err error) {
	parts := strings.Split(string(body), "\x00")
	if len(parts) < startHeaderFieldCount {
		return c, false, 0, errMalformedFrame
	}
	u, err1 := strconv.ParseInt(parts[0], 10, 64)
	args, err2 := strconv.Atoi(parts[startHeaderFieldCount-1])
	if err1 != nil || err2 != nil || args < 1 || len(parts)-startHeaderFieldCount < args {
		return c, false, 0, errMalformedFrame
	}
	if c.User, err1 = decodeUser(parts[4]); err1 != nil {
		return c, false, 0, errMalformedFrame
	}
	if c.Limits, err1 = decodeLimits(parts[5]); err1 != nil {
		return c, false, 0, errMalformedFrame
	}
	c.Path, c.Dir, c.CgroupDir = parts[2], parts[3], parts[6]
	c.Argv, c.Env = parts[startHeaderFieldCount:startHeaderFieldCount+args], parts[startHeaderFieldCount+args:]
	return c, parts[1] == "1", Time(u), nil
}

// encodeUser encodes the UID, the GID and the supplementary groups, separated by commas.
func encodeUser(u *User) string {
	if u == nil {
		return ""
	}
	ids := append([]uint32{u.UID, u.GID}, u.Groups...)
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = strconv.FormatUint(uint64(id), 10)
	}
	return strings.Join(texts, ",")
}

func decodeUser(text string) (*User, error) {
	if text == "" {
		return nil, nil //nolint:nilnil // nil selects the agent's own user
	}
	var ids []uint32
	for part := range strings.SplitSeq(text, ",") {
		id, err := strconv.ParseUint(part, 10, 32)
		if err != nil {
			return nil, err
		}
		ids = append(ids, uint32(id))
	}
	if len(ids) < 2 {
		return nil, errMalformedFrame
	}
	u := &User{UID: ids[0], GID: ids[1]}
	if len(ids) > 2 {
		u.Groups = ids[2:]
	}
	return u, nil
}

// encodeLimits encodes limits in the form "cpu=5,nofile=1024".
func encodeLimits(limits map[string]uint64) string {
	texts := make([]string, 0, len(limits))
	for _, name := range slices.Sorted(maps.Keys(limits)) {
		texts = append(texts, name+"="+strconv.FormatUint(limits[name], 10))
	}
	return strings.Join(texts, ",")
}

func decodeLimits(text string) (map[string]uint64, error) {
	if text == "" {
		return nil, nil
	}
	limits := make(map[string]uint64)
	for part := range strings.SplitSeq(text, ",") {
		name, limit, _ := strings.Cut(part, "=")
		n, err := strconv.ParseUint(limit, 10, 64)
		if err != nil {
			return nil, err
		}
		limits[name] = n
	}
	return limits, nil
}

func encodeExit(e Exit) []byte {
	flags := 0
	if e.KilledLeftoverChildren {
		flags |= 1
	}
	if e.DeadlineExceeded {
		flags |= 2
	}
	return joinNUL(append([]string{strconv.Itoa(e.Code), strconv.Itoa(e.Signal), strconv.Itoa(flags)}, e.UnkillableProcesses...)...)
}

func decodeExit(body []byte) (e Exit, err error) {
	parts := strings.Split(string(body), "\x00")
	if len(parts) < 3 {
		return e, errMalformedFrame
	}
	code, err1 := strconv.Atoi(parts[0])
	signal, err2 := strconv.Atoi(parts[1])
	flags, err3 := strconv.Atoi(parts[2])
	if err := errors.Join(err1, err2, err3); err != nil {
		return e, err
	}
	return Exit{Code: code, Signal: signal, KilledLeftoverChildren: flags&1 != 0, DeadlineExceeded: flags&2 != 0, UnkillableProcesses: parts[3:]}, nil
}

func decodeNumber(body []byte) (int64, error) { return strconv.ParseInt(string(body), 10, 64) }
