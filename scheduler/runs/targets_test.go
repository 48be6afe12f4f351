package runs

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// An agent does one step and vanishes: the next step and the compensation give it up, through a change of leaders.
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
		id := h.startRun("{}")
		h.executePendingJobs()
		after(2*time.Minute, id, job.RunRunning) // it is there, and busy
		h.agentOffline.Store(true)
		h.stopTerm()
		h.startTerm()
		after(50*time.Second, id, job.RunRunning)
		after(30*time.Second, id, job.RunCompensating)
		after(time.Minute, id, job.RunFailed)
		if e := h.getRun(id).Error; !strings.Contains(e.Message, "a could not be undone: agent a has been unreachable for 1m") {
			h.t.Errorf("error %+v", e)
		}
		h.agentOffline.Store(false)
		h.retryRun(id)
		if jobs := h.executePendingJobs(); len(jobs) != 1 || jobs[0].Type != "undo" || jobs[0].Requires != `id="a"` {
			h.t.Errorf("when it is back it gets %+v", jobs)
		}
	})
}
