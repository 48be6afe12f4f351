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

func agentForAllJobs(id string, status job.AgentStatus) model.Agent {
	return model.Agent{ID: id, Status: status, Queues: []string{job.DefaultQueue}, Capabilities: []job.Capability{{Type: "*"}}}
}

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
			if _, err := h.Propose(h.t.Context(), command.Item{Command: &command.SetAgent{Agent: agentForAllJobs("a", status)}}); err != nil {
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
		if e := h.getRun(id).Error; !strings.Contains(e.Message, "compensation failed for a: could not restore a; agent a: the agent has been offline or draining for 1m") {
			h.t.Errorf("run error = %+v, want a failed compensation on an unreachable agent", e)
		}
		setStatus(job.AgentReady)
		h.retryRun(id)
		if jobs := h.executePendingJobs(); len(jobs) != 1 || jobs[0].Type != "undo" || jobs[0].Requires != `id="a"` {
			h.t.Errorf("jobs after the agent reconnected = %+v, want one compensation job for agent a", jobs)
		}
	})
}

// A disconnected agent may keep running a job until its lease expires. The step must not continue
// before then, whatever unreachable_after is.
func TestUnreachableAgentKeepsLeasedJob(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{agents: {unreachable_after: 1m}, job: one}]}", false, func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		item, err := h.Machine.RunItem(h.t.Context(), job.StepRef{Run: id, Step: h.getRun(id).Steps[0].ID, Item: 1})
		if err != nil {
			h.t.Fatal(err)
		}
		finish := h.dispatchAndBuildFinish(item.Job)
		h.MustApply(&command.SetAgent{Agent: model.Agent{ID: "a", Status: job.AgentDisconnected}})
		time.Sleep(2 * time.Minute)
		h.wantStateSoon(id, job.RunRunning)
		if j, err := h.Machine.Job(h.t.Context(), item.Job); err != nil || j.CancelRequested {
			h.t.Fatalf("job = %+v with error %v, want no cancellation request", j, err)
		}
		h.MustApply(finish)
		h.wantStateSoon(id, job.RunCompleted)
	})
}
