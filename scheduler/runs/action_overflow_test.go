package runs

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// wideWorkflow returns a workflow with n concurrent slow calls that have the given extra fields.
func wideWorkflow(n int, fields string) string {
	return "{workflow: w, on_failure: stop, steps: [" + strings.Repeat("{call: t, with: slow, needs: []"+fields+"},", n) + "]}"
}

func (h *harness) startNamedRun(name string) job.ID {
	h.t.Helper()
	spec, err := h.definitions.NewRunSpec(h.t.Context(), "", name, 0, job.JSON("{}"))
	if err != nil {
		h.t.Fatal(err)
	}
	return h.MustApply(&command.StartRun{Spec: *spec})[0].Job
}

func TestStepsWithoutASlotWait(t *testing.T) {
	const steps = 100
	runTestInBothModes(t, wideWorkflow(steps, ""), func(h *harness) {
		server := h.restartWithSlowServer(1)
		ids := []job.ID{h.startRun("{}"), h.startRun("{}"), h.startRun("{}")}
		h.wantStateSoon(ids[2], job.RunRunning)
		close(server.reply)
		for _, id := range ids {
			h.wantStateSoon(id, job.RunCompleted)
		}
		h.wantRequests(server, 3*steps)
		h.wantNoActions()
	})
}

// The results of unsent steps cannot be committed for a while, but other runs must advance.
func TestUnsentStepsDoNotBlockOtherRuns(t *testing.T) {
	const steps = 2*maxRunsPerBatch + 100
	for name, want := range map[string]job.RunState{"cancel": job.RunCancelled, "failover": job.RunCompleted} {
		t.Run(name, func(t *testing.T) {
			fields := ", on_error: continue, compensate: {job: undo}"
			runTestOnce(t, wideWorkflow(steps, fields), false, func(h *harness) {
				h.setWorkflow("other", "steps: [{delay: 1s}]")
				commit := make(chan struct{})
				delayResults := func(c *Config) {
					c.Propose = func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
						if _, ok := items[0].Command.(*command.SendRunMessage); ok {
							select {
							case <-commit:
							case <-ctx.Done():
								return nil, ctx.Err()
							}
						}
						return h.Propose(ctx, items...)
					}
				}
				server, requests := h.restartWithSlowServer(8, delayResults), int64(2)
				id := h.startRun("{}")
				h.wantStateSoon(id, job.RunRunning)
				if name == "cancel" {
					h.sendRunMessage(id, model.RunCancel, "")
				} else {
					server, requests = h.restartWithSlowServer(8, delayResults), steps-requests
				}
				time.Sleep(time.Second)
				for range numShards {
					h.wantStateSoon(h.startNamedRun("other"), job.RunCompleted)
				}
				close(commit)
				close(server.reply)
				h.wantStateSoon(id, want)
				h.wantRequests(server, requests)
				h.wantNoActions()
			})
		})
	}
}
