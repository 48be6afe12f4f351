package builtin

import (
	"context"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/payloads"
)

// resultMargin is how long before a timeout the agent stops waiting for the output of background processes.
// It covers the last second of copyOutput, and building the result.
const resultMargin = 2 * time.Second

// whenOutOfTime returns a channel that is closed shortly before ctx's deadline, or when the agent drains.
// Waiting for background processes any longer could turn a command that has succeeded into a failure.
// Call release when the command has ended.
func (h *execHandler) whenOutOfTime(ctx context.Context) (_ <-chan struct{}, release func()) {
	var nearDeadline <-chan time.Time
	if deadline, ok := ctx.Deadline(); ok {
		nearDeadline = time.After(time.Until(deadline) - resultMargin)
	}

	outOfTime, released := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(outOfTime)
		select {
		case <-nearDeadline:
		case <-h.agent.Draining():
		case <-released:
		}
	}()
	return outOfTime, func() { close(released) }
}

// backgroundWarning describes what happened to the processes that the program left running. It returns ""
// if nothing was lost or is at risk.
func (p *execProcess) backgroundWarning(ctx context.Context, payload *payloads.Exec) string {
	var warnings []string
	if p.exitStatus.KilledLeftoverChildren {
		warning := `background processes were killed when the command exited; end the script with "wait"`
		if payload.CanKeepBackground() {
			warning += ", or set keep_background in the payload"
		}
		warnings = append(warnings, warning)
	}
	if p.outputAbandoned {
		warnings = append(warnings, "a background process still has the command's output open, and its later output is not captured; "+
			`end the script with "wait", or redirect that process's stdout and stderr`)
	}
	if p.exitStatus.Detached {
		if warning := serviceKillWarning(ctx, p.cgroupPath); warning != "" {
			warnings = append(warnings, warning)
		}
	}
	return strings.Join(warnings, "; also, ")
}
