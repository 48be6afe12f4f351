package agent

import (
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// SetWarning reports a problem that does not fail the attempt. The text is logged, and becomes the job's
// warning when the attempt finishes. It replaces any earlier warning, and is truncated to
// [job.MaxWarningBytes]. The caller of a call receives only the log line.
func (j *RawJob) SetWarning(text string) {
	if !j.hasSink() {
		return
	}
	j.LogLine("warn", text)
	j.sink.setWarning(truncateText(text, job.MaxWarningBytes))
}

// pendingWarning holds a warning until the attempt has a result. It is safe for concurrent use.
type pendingWarning struct{ text atomic.Pointer[string] }

// addTo copies the warning to r, which may be nil. The reason for a discarded result takes precedence.
func (w *pendingWarning) addTo(r *wire.Result) {
	if text := w.text.Load(); text != nil && r != nil && !r.ResultDiscarded {
		r.Warning = *text
	}
}

func (at *attempt) setWarning(text string) { at.warning.text.Store(&text) }
func (*activeCall) setWarning(string)      {}

// discardResult replaces a return value that failed to encode with a warning.
func discardResult(r *wire.Result, err error) {
	r.Discard(truncateText(toWireFailure(err).Message, job.MaxWarningBytes))
}
