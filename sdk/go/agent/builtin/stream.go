package builtin

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/orrery-io/orrery/sdk/go/agent"
)

const (
	// lastLines and lastBytes bound what of stderr stands in a failure.
	lastLines = 10
	lastBytes = 2 << 10
)

// sender sends what a program writes as raw bytes.
type sender struct{ job *agent.RawJob }

// Write implements io.Writer. It never fails: Send only does when the program is being stopped,
// and that must be able to write until it ends.
func (s sender) Write(p []byte) (int, error) {
	_ = s.job.Send(bytes.Clone(p))
	return len(p), nil
}

// stream takes what a program writes: it passes it on to the log, and keeps the head
// and the tail. One goroutine writes; the rest is called after it has ended.
type stream struct {
	log io.WriteCloser
	// head is the first half of what is kept, tail the rest so far, cut to the last
	// half now and then. total counts everything.
	head, tail []byte
	half       int
	total      int
}

func newStream(most int, log io.WriteCloser) *stream {
	return &stream{log: log, half: most / 2}
}

// Write implements io.Writer; it never fails.
func (s *stream) Write(p []byte) (int, error) {
	s.keep(p)
	return s.log.Write(p)
}

// flush passes on a line that has no end.
func (s *stream) flush() { _ = s.log.Close() }

func (s *stream) keep(p []byte) {
	s.total += len(p)
	n := min(len(p), s.half-len(s.head))
	s.head = append(s.head, p[:n]...)
	s.tail = append(s.tail, p[n:]...)
	if len(s.tail) > 2*s.half {
		n := copy(s.tail, s.tail[len(s.tail)-s.half:])
		s.tail = s.tail[:n]
	}
}

// text returns what was written, at most about so many bytes of it and saying what
// was left out, as valid UTF-8.
func (s *stream) text(most int) string {
	half := min(most/2, s.half)
	if s.total <= 2*half {
		return valid(string(s.head) + string(s.tail))
	}
	head := trimEnd(s.head[:min(half, len(s.head))])
	tail := append(append([]byte(nil), s.head[len(head):]...), s.tail...)
	tail = trimStart(tail[max(0, len(tail)-half):])
	return valid(string(head)) + fmt.Sprintf("\n[… %d bytes left out …]\n", s.total-len(head)-len(tail)) + valid(string(tail))
}

// last returns the last lines.
func (s *stream) last() string {
	b := bytes.TrimRight(append(append([]byte(nil), s.head...), s.tail...), "\r\n\t ")
	if len(b) > lastBytes {
		b = trimStart(b[len(b)-lastBytes:])
	}
	lines := strings.Split(valid(string(b)), "\n")
	return strings.Join(lines[max(0, len(lines)-lastLines):], "\n")
}

func valid(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// trimStart and trimEnd leave out the part of a character at the edge of a cut.
func trimStart(b []byte) []byte {
	for i := range min(len(b), utf8.UTFMax) {
		if utf8.RuneStart(b[i]) {
			return b[i:]
		}
	}
	return b
}

func trimEnd(b []byte) []byte {
	for i := len(b) - 1; i >= max(0, len(b)-utf8.UTFMax); i-- {
		if utf8.RuneStart(b[i]) {
			if !utf8.FullRune(b[i:]) {
				return b[:i]
			}
			break
		}
	}
	return b
}
