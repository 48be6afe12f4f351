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
	// stderrTailLines and stderrTailBytes bound what of stderr stands in a failure.
	stderrTailLines = 10
	stderrTailBytes = 2 << 10
)

// rawOutputWriter sends what a program writes as raw bytes.
type rawOutputWriter struct{ job *agent.RawJob }

// Write implements io.Writer. It never fails: Send only does when the program is being stopped,
// and that must be able to write until it ends.
func (w rawOutputWriter) Write(p []byte) (int, error) {
	_ = w.job.Send(bytes.Clone(p))
	return len(p), nil
}

// outputCapture takes what a program writes: it passes it on to the log, and keeps the head
// and the tail. One goroutine writes; the rest is called after it has ended.
type outputCapture struct {
	logWriter io.WriteCloser
	// head holds the first maxBytesPerEnd bytes. tail holds the rest, and is periodically trimmed
	// to the last maxBytesPerEnd bytes. totalBytes includes the discarded bytes.
	head, tail     []byte
	maxBytesPerEnd int
	totalBytes     int
}

func newOutputCapture(maxBytes int, log io.WriteCloser) *outputCapture {
	return &outputCapture{logWriter: log, maxBytesPerEnd: maxBytes / 2}
}

// Write implements io.Writer; it never fails.
func (c *outputCapture) Write(p []byte) (int, error) {
	c.keepHeadAndTail(p)
	return c.logWriter.Write(p)
}

// flush passes on a line that has no end.
func (c *outputCapture) flush() { _ = c.logWriter.Close() }

func (c *outputCapture) keepHeadAndTail(p []byte) {
	c.totalBytes += len(p)
	n := min(len(p), c.maxBytesPerEnd-len(c.head))
	c.head = append(c.head, p[:n]...)
	c.tail = append(c.tail, p[n:]...)
	if len(c.tail) > 2*c.maxBytesPerEnd {
		n := copy(c.tail, c.tail[len(c.tail)-c.maxBytesPerEnd:])
		c.tail = c.tail[:n]
	}
}

// truncatedText returns what was written, at most about so many bytes of it and saying what
// was left out, as valid UTF-8.
func (c *outputCapture) truncatedText(maxBytes int) string {
	half := min(maxBytes/2, c.maxBytesPerEnd)
	if c.totalBytes <= 2*half {
		return toValidUTF8(string(c.head) + string(c.tail))
	}
	head := trimPartialRuneEnd(c.head[:min(half, len(c.head))])
	tail := append(append([]byte(nil), c.head[len(head):]...), c.tail...)
	tail = trimPartialRuneStart(tail[max(0, len(tail)-half):])
	return toValidUTF8(string(head)) + fmt.Sprintf("\n[… %d bytes left out …]\n", c.totalBytes-len(head)-len(tail)) + toValidUTF8(string(tail))
}

// lastLines returns the last lines.
func (c *outputCapture) lastLines() string {
	b := bytes.TrimRight(append(append([]byte(nil), c.head...), c.tail...), "\r\n\t ")
	if len(b) > stderrTailBytes {
		b = trimPartialRuneStart(b[len(b)-stderrTailBytes:])
	}
	lines := strings.Split(toValidUTF8(string(b)), "\n")
	return strings.Join(lines[max(0, len(lines)-stderrTailLines):], "\n")
}

func toValidUTF8(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// trimPartialRuneStart and trimPartialRuneEnd leave out the part of a character at the edge of a cut.
func trimPartialRuneStart(b []byte) []byte {
	for i := range min(len(b), utf8.UTFMax) {
		if utf8.RuneStart(b[i]) {
			return b[i:]
		}
	}
	return b
}

func trimPartialRuneEnd(b []byte) []byte {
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
