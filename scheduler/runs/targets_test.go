package runs

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// An agent completes one step and then goes offline. The next step and the compensation both fail
// as unreachable, even after a leader change.
func TestUnreachableAgent(t *testing.T) {
	source := `
workflow: w
on_failure: compensate
steps:
  - {id: a, agents: {unreachable_after: 1m}, job: one, compensate: {job: undo}}
  - {id: b, agents: {unreachable_after: 1m}, job: two}`
	runTestInBothModes(t, source, func(h *harness) {
		after := func(d time.Duration, id job.ID, want job.RunState) {
			time.Sleep(d)
			synctest.Wait()
			if r := h.getRun(id); r.State != want {
				h.t.Fatalf("the run is %s, want %s", r.State, want)
			}
		}
		setStatus := func(status job.AgentStatus) {
			if _, err := h.Propose(h.t.Context(), command.Item{Command: &command.SetAgent{Agent: model.Agent{ID: "a", Status: status}}}); err != nil {
				h.t.Fatal(err)
			}
		}
		setStatus(job.AgentReady)
		id := h.startRun("{}")
		h.executePendingJobs()
		after(2*time.Minute, id, job.RunRunning) // the run keeps waiting, because the agent is still connected, although it has not started the job
		setStatus(job.AgentDisconnected)
		h.stopTerm()
		h.startTerm()
		after(50*time.Second, id, job.RunRunning)
		after(30*time.Second, id, job.RunCompensating)
		after(time.Minute, id, job.RunFailed)
		if e := h.getRun(id).Error; !strings.Contains(e.Message, "compensation failed for a: agent a has been unreachable for 1m") {
			h.t.Errorf("run error = %+v, want a failed compensation on an unreachable agent", e)
		}
		setStatus(job.AgentReady)
		h.retryRun(id)
		if jobs := h.executePendingJobs(); len(jobs) != 1 || jobs[0].Type != "undo" || jobs[0].Requires != `id="a"` {
			h.t.Errorf("jobs after the agent reconnected = %+v, want one compensation job for agent a", jobs)
		}
	})
}
