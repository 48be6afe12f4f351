package workflow

import (
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// These constants limit the length, in bytes, of a step's reason and error message. The limits are
// needed because these texts can quote user input and are stored with the run. The shorter limit
// applies once the run exceeds job.MaxRunSize.
const maxStepMessageBytes, maxShortStepMessageBytes = 4096, 256

func truncateStepMessage(text string) string { return sanitizeAndTruncate(text, maxStepMessageBytes) }

// needsLongEscape reports whether r is a control character that JSON encodes as a six-byte \u
// escape. Such characters are kept out of step messages. Otherwise, a run's API response could be
// six times as large as the run's size limit.
func needsLongEscape(r rune) bool { return r < ' ' && !strings.ContainsRune("\n\t\r", r) }

// sanitizeAndTruncate shortens text to the given number of bytes plus an ellipsis, and replaces
// control characters with spaces. It is idempotent.
func sanitizeAndTruncate(text string, limit int) string {
	const ellipsis = "…"
	text = strings.Map(func(r rune) rune {
		if needsLongEscape(r) {
			return ' '
		}
		return r
	}, text)
	if len(text) <= limit+len(ellipsis) {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + ellipsis
}

// TruncateError returns e with its message shortened to the maximum length that is stored in a
// workflow run. If e is nil, it returns nil.
func TruncateError(e *job.RunError) *job.RunError { return truncateErrorTo(e, maxStepMessageBytes) }

// truncateErrorTo returns e with its message cleaned and shortened by sanitizeAndTruncate. It never
// modifies e. If the message needs to change, it returns a copy of e. If e is nil, it returns nil.
func truncateErrorTo(e *job.RunError, limit int) *job.RunError {
	if e == nil {
		return nil
	}
	message := sanitizeAndTruncate(e.Message, limit)
	if message == e.Message {
		return e
	}
	short := *e
	short.Message = message
	return &short
}

// truncateStepMessages truncates the reasons and error messages of the steps that the transition
// has changed.
func (ev *evaluator) truncateStepMessages() {
	clip := func(limit int) {
		for _, s := range ev.changedSteps {
			if st := ev.stepStates[s.indexInDefinition]; st != nil {
				st.Reason = sanitizeAndTruncate(st.Reason, limit)
				st.Error = truncateErrorTo(st.Error, limit)
				st.CaughtError = truncateErrorTo(st.CaughtError, limit)
			}
		}
	}
	clip(maxStepMessageBytes)
	if ev.runSizeBytes() > job.MaxRunSize {
		clip(maxShortStepMessageBytes)
	}
}
