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

// redrawInterval replaces partialLineTimeout for a line that is being redrawn.
const redrawInterval = 5 * time.Second

// minRedraws is how often a line must start over before its earlier text is dropped. A single carriage
// return inside a line is more likely to come from data with Windows line endings than from a progress bar.
const minRedraws = 2

// cursorUp is the ANSI sequence with which a nested progress bar, such as tqdm's, returns from its own row.
const cursorUp = "\x1b[A"

// LogWriter returns a writer that adds lines to the job's log at the given level. It is intended
// for the output of a process.
//
// A line is logged in parts if it exceeds 32 KiB, or if it is still incomplete after one second.
// The parts are split at character boundaries. All but the last part have job.LogLine.Continued
// set.
//
// If carriage returns redraw a line repeatedly, as in a progress bar, the log gets only the line's latest
// state: every 5 seconds, and when the line ends. A call has no stored log, so its caller receives every state.
//
// Close logs any remaining text. The writer is safe for concurrent use and never returns an error.
func (j *RawJob) LogWriter(level string) io.WriteCloser {
	return &lineWriter{
		emitLine:     func(text string, more bool) { j.logFragment(level, text, more) },
		keepsRedraws: j.IsCall(),
	}
}

// lineWriter splits written text into lines.
type lineWriter struct {
	// emitLine logs a line or a part of a line. Its "more" parameter is true if the line continues
	// in the next call.
	emitLine     func(text string, more bool)
	keepsRedraws bool

	mu sync.Mutex
	// partialLine holds the text since the last newline that has not been logged yet.
	partialLine []byte
	line        lineState
	// partialFlushTimer is nil while partialLine is empty.
	partialFlushTimer *time.Timer
	closed            bool
}

// lineState describes the text since the last newline.
type lineState struct {
	// afterReturn is set if the text ends with a carriage return. Only the next byte shows whether that
	// starts a redraw or is part of the line ending.
	afterReturn bool
	redraws     int
	// rowsUp is how many newlines only lead back to the redrawn line, because it ends with cursorUp.
	rowsUp int
	// isContinued is set once a part of the line has been logged.
	isContinued bool
}

// Write implements io.Writer.
func (w *lineWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for line := range bytes.Lines(p) {
		text, complete := bytes.CutSuffix(line, []byte("\n"))
		w.appendText(text)
		if complete && w.line.rowsUp > 0 {
			w.line.rowsUp--
		} else if complete {
			w.emitLine(strings.TrimSuffix(string(w.partialLine), "\r"), false)
			w.partialLine = w.partialLine[:0]
			w.line = lineState{}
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
		timeout := partialLineTimeout
		if w.line.redraws >= minRedraws {
			timeout = redrawInterval
		}
		w.partialFlushTimer = time.AfterFunc(timeout, w.flushPartial)
	}
	return len(p), nil
}

// appendText adds text, which has no newline, to partialLine. It drops the states that text overwrites.
func (w *lineWriter) appendText(text []byte) {
	if w.keepsRedraws {
		w.partialLine = append(w.partialLine, text...)
		return
	}

	for len(text) > 0 {
		state, rest, hasReturn := bytes.Cut(text, []byte("\r"))
		if len(state) > 0 && w.line.afterReturn {
			w.startRedraw()
		}
		w.partialLine = append(w.partialLine, state...)
		w.line.afterReturn = hasReturn
		w.line.rowsUp = 0
		for w.line.redraws > 0 && !hasReturn && bytes.HasSuffix(state, []byte(cursorUp)) {
			state = state[:len(state)-len(cursorUp)]
			w.line.rowsUp++
		}
		text = rest
	}
}

// startRedraw prepares partialLine for the line's next state. The carriage return stays if any earlier text does.
func (w *lineWriter) startRedraw() {
	w.line.redraws++
	dropsText := w.line.redraws >= minRedraws
	if dropsText {
		w.partialLine = w.partialLine[:0]
	}
	if !dropsText || w.line.isContinued {
		w.partialLine = append(w.partialLine, '\r')
	}
}

// latestState returns what a lineWriter logs for a complete line that is written all at once.
func latestState(line string) string {
	earlier, latest, _ := strings.CutLast(strings.TrimRight(line, "\r"), "\r")
	if strings.Contains(strings.TrimRight(earlier, "\r"), "\r") {
		return latest
	}
	return line
}

// emitPartial logs up to n bytes of partialLine without splitting a character. The log entry is
// marked as continued, because the rest of the line follows in the next entry.
func (w *lineWriter) emitPartial(n int) {
	n = completeRunesLen(w.partialLine, n)
	w.emitLine(string(w.partialLine[:n]), true)
	w.line.isContinued = true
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
