package workflow

import (
	"strings"

	"github.com/orrery-io/orrery/job"
)

// Limits of a step's reason and of its error message, in bytes. Both can quote user input, and are
// stored with the run. maxShortText applies once the run has reached job.MaxRunSize.
const maxText, maxShortText = 4096, 256

func clipped(text string) string { return clipTo(text, maxText) }

// clipTo shortens text to limit bytes and an ellipsis. It leaves its own results unchanged.
func clipTo(text string, limit int) string {
	const ellipsis = "…"
	if len(text) <= limit+len(ellipsis) {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + ellipsis
}

// clipError returns e, which may be nil, or a copy with a shorter message.
func clipError(e *job.RunError, limit int) *job.RunError {
	if e == nil || len(e.Message) <= limit {
		return e
	}
	short := *e
	short.Message = clipTo(e.Message, limit)
	return &short
}

// clipSteps applies the limits to the steps that the transition has changed.
func (t *turn) clipSteps() {
	clip := func(limit int) {
		for _, s := range t.changed {
			if st := t.stands[s.index]; st != nil {
				st.Reason, st.Error = clipTo(st.Reason, limit), clipError(st.Error, limit)
			}
		}
	}
	if clip(maxText); t.size() > job.MaxRunSize {
		clip(maxShortText)
	}
}
