package agent

import "github.com/orrery-io/orrery/internal/shared/wire"

// hiddenMessage replaces the error message of a job that has secrets. Only nodes can mask a secret in all its encodings.
const hiddenMessage = "*** (may contain a secret; see `orrery job show`)"

// logFailure writes a failure of the attempt, or of one of its steps, to the agent's log.
func (at *attempt) logFailure(failure *wire.Failure, step string) {
	j := &at.rawJob
	message := failure.Message
	if j.secrets != nil {
		message = hiddenMessage
	}

	attrs := []any{"job_id", int64(j.ID), "type", j.Type, "attempt", j.Attempt, "kind", failure.Kind, "error", message}
	if step != "" {
		attrs = append(attrs, "step", step)
	}
	if failure.Stack != "" {
		attrs = append(attrs, "stack", failure.Stack)
	}
	at.executor.log.Warn("attempt failed", attrs...)
}
