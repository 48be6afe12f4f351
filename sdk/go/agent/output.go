package agent

import (
	"bytes"
	"io"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
)

// partAfter is when the beginning of a line is shown whose end does not come: a prompt,
// or progress without newlines.
const partAfter = time.Second

// Output returns a writer whose text becomes lines of the job's log at the given
// level, for the output of a process. A line that is long, or whose end does not come
// within a second, becomes several, broken between characters; all but the last of
// them are marked with LogLine.More. Close adds what is left. Writes never fail.
func (j *RawJob) Output(level string) io.WriteCloser {
	return &output{add: func(text string, more bool) {
		if j.heard() {
			j.told.text(time.Now(), level, text, more)
		}
	}}
}

// output cuts text into lines.
type output struct {
	// add takes a line; more means that it has not ended.
	add func(text string, more bool)

	mu sync.Mutex
	// part is the beginning of a line that was not added.
	part []byte
	// timer runs while there is a part; nil otherwise.
	timer  *time.Timer
	closed bool
}

// Write implements io.Writer.
func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for rest := p; len(rest) > 0; {
		i := bytes.IndexByte(rest, '\n')
		if i < 0 {
			o.part = append(o.part, rest...)
			break
		}
		o.part = append(o.part, rest[:i]...)
		rest = rest[i+1:]
		o.add(strings.TrimSuffix(string(o.part), "\r"), false)
		o.part = o.part[:0]
	}
	for len(o.part) > maxLine {
		o.pass(maxLine)
	}
	switch {
	case len(o.part) == 0 && o.timer != nil:
		o.timer.Stop()
		o.timer = nil
	case len(o.part) > 0 && o.timer == nil && !o.closed:
		o.timer = time.AfterFunc(partAfter, o.late)
	}
	return len(p), nil
}

// pass adds about the first n bytes of the part as a line that goes on.
func (o *output) pass(n int) {
	n = wholeRunes(o.part, n)
	o.add(string(o.part[:n]), true)
	o.part = append(o.part[:0], o.part[n:]...)
}

// late adds the beginning of a line.
func (o *output) late() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.timer = nil
	if n := wholeRunes(o.part, len(o.part)); n > 0 && !o.closed {
		o.pass(n)
	}
}

// Close implements io.Closer. What is written after it goes on as before, but waits for
// the end of its line.
func (o *output) Close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	if o.timer != nil {
		o.timer.Stop()
		o.timer = nil
	}
	if len(o.part) > 0 {
		o.add(string(o.part), false)
		o.part = o.part[:0]
	}
	return nil
}

// wholeRunes returns how many of the first n bytes of text are no part of a character
// that goes on after them.
func wholeRunes[T string | []byte](text T, n int) int {
	for i := n - 1; i >= max(0, n-utf8.UTFMax); i-- {
		if !utf8.RuneStart(text[i]) {
			continue
		}
		if !utf8.FullRuneInString(string(text[i:n])) {
			return i
		}
		break
	}
	return n
}
