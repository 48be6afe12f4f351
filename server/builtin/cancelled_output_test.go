package builtin

import (
	"context"
	"errors"
	"testing"

	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// Send drops output after a cancellation, so a handler that sent some must not report success.
func TestCancelledOutputFailsAttempt(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(agent.ErrCancelled)

	p := &execProcess{job: &agent.RawJob{}, stdout: newOutputCapture(100, new(closeRecorder)), stderr: newOutputCapture(100, new(closeRecorder))}
	if _, err := new(execHandler).buildResult(ctx, &payloads.Exec{Raw: true}, p); !errors.Is(err, agent.ErrCancelled) {
		t.Errorf("exec: got the error %v, want ErrCancelled", err)
	}
}
