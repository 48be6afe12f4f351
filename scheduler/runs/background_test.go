package runs

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/model"
)

// blockLargeValidations occupies every slot for decoding large values, until release is called. The
// slots are global, so the test must have its own process.
func blockLargeValidations() (release func()) {
	budget.ResizeSemaphoresForHeap(512 << 20) // one slot, which belongs to the synctest bubble
	return budget.AcquireForValue(1 << 20)
}

func TestLargeValidationsDoNotBlockShards(t *testing.T) {
	if !inOwnProcessElseRerun(t) {
		return
	}
	const source = `{workflow: w, steps: [{id: a, job: one, returns: {a: {type: string}}}, {id: b, approval: {form: {a: {type: string}}}}]}`
	large := func(a string) job.JSON { return job.JSON(`{"a":` + a + `,"b":"` + strings.Repeat("b", 9<<10) + `"}`) }
	runTestOnce(t, source, true, func(h *harness) {
		h.setWorkflow("other", "steps: [{delay: 1s}]")
		wantOthersToAdvance := func() {
			h.t.Helper()
			for range numShards {
				h.wantStateSoon(h.startNamedRun("other"), job.RunCompleted)
			}
		}
		finish := func(result job.JSON) job.ID {
			id := h.startRun("{}")
			synctest.Wait()
			end := h.dispatchAndBuildFinish(h.getRun(id).Step("a").Job)
			end.Result = result
			h.MustApply(end)
			synctest.Wait()
			return id
		}
		release := blockLargeValidations()
		valid, invalid, cancelled, terminated := finish(large(`"a"`)), finish(large("1")), finish(large(`"a"`)), finish(large(`"a"`))
		h.sendRunMessage(cancelled, model.RunCancel, "")
		h.MustApply(&command.SendRunMessage{Run: terminated, Message: model.RunMessage{Kind: model.RunCancel, Terminate: true}})
		h.wantStateSoon(terminated, job.RunCancelled)
		wantOthersToAdvance()
		release()
		h.wantStateSoon(invalid, job.RunFailed)
		h.wantStateSoon(cancelled, job.RunCancelled)

		release = blockLargeValidations()
		h.MustApply(&command.SendRunMessage{Run: valid, Message: model.RunMessage{Kind: model.RunVote, Step: "b", Approve: true, Payload: job.JSON(`{"a":"` + strings.Repeat("a", 9<<10) + `"}`)}})
		wantOthersToAdvance()
		h.wantStateSoon(valid, job.RunRunning)
		release()
		h.wantStateSoon(valid, job.RunCompleted)
		h.wantStateSoon(terminated, job.RunCancelled)
	})
}
