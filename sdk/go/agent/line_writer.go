package agent

import (
	"bytes"
	"io"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
)

// partialLineTimeout is how long to wait for a newline before logging an incomplete line, such as a
// prompt or a progress bar.
const partialLineTimeout = time.Second

// LogWriter returns a writer that adds lines to the job's log at the given level. It is intended
// for the output of a process.
//
// A line is logged in parts if it exceeds 32 KiB, or if it is still incomplete after one second.
// The parts are split at character boundaries. All but the last part have job.LogLine.Continued
// set.
//
// Close logs any remaining text. The writer is safe for concurrent use and never returns an error.
func (j *RawJob) LogWriter(level string) io.WriteCloser {
	return &lineWriter{emitLine: func(text string, more bool) { j.logFragment(level, text, more) }}
}

// lineWriter splits written text into lines.
type lineWriter struct {
	// emitLine logs a line or a part of a line. Its "more" parameter is true if the line continues
	// in the next call.
	emitLine func(text string, more bool)

	mu sync.Mutex
	// partialLine holds the text since the last newline that has not been logged yet.
	partialLine []byte
	// partialFlushTimer is nil while partialLine is empty.
	partialFlushTimer *time.Timer
	closed            bool
}

// Write implements io.Writer.
func (w *lineWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for line := range bytes.Lines(p) {
		text, complete := bytes.CutSuffix(line, []byte("\n"))
		w.partialLine = append(w.partialLine, text...)
		if complete {
			w.emitLine(strings.TrimSuffix(string(w.partialLine), "\r"), false)
			w.partialLine = w.partialLine[:0]
		}
	}

	for len(w.partialLine) > maxLogLineBytes {
		w.emitPartial(maxLogLineBytes)
	}

	switch {
	case len(w.partialLine) == 0 && w.partialFlushTimer != nil:
		w.partialFlushTimer.Stop()
		w.partialFlushTimer = nil
	case len(w.partialLine) > 0 && w.partialFlushTimer == nil && !w.closed:
		w.partialFlushTimer = time.AfterFunc(partialLineTimeout, w.flushPartial)
	}
	return len(p), nil
}

// emitPartial logs up to n bytes of partialLine without splitting a character. The log entry is
// marked as continued, because the rest of the line follows in the next entry.
func (w *lineWriter) emitPartial(n int) {
	n = completeRunesLen(w.partialLine, n)
	w.emitLine(string(w.partialLine[:n]), true)
	w.partialLine = append(w.partialLine[:0], w.partialLine[n:]...)
}

// flushPartial logs the incomplete line. A timer calls it when partialLineTimeout expires.
func (w *lineWriter) flushPartial() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.partialFlushTimer = nil
	if n := completeRunesLen(w.partialLine, len(w.partialLine)); n > 0 && !w.closed {
		w.emitPartial(n)
	}
}

// Close logs any incomplete line. Later writes are still accepted, but incomplete lines are no
// longer flushed by a timer.
func (w *lineWriter) Close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	if w.partialFlushTimer != nil {
		w.partialFlushTimer.Stop()
		w.partialFlushTimer = nil
	}

	if len(w.partialLine) > 0 {
		w.emitLine(string(w.partialLine), false)
		w.partialLine = w.partialLine[:0]
	}
	return nil
}

// completeRunesLen returns the length of text[:n], minus the bytes of any incomplete UTF-8
// character at the end.
func completeRunesLen[T string | []byte](text T, n int) int {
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
