package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestPayloadOfHalfFinishedJobCannotChange(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.createDeadLetter()
		id := a.submitJob()
		fence := a.dispatchJob(id)
		a.propose(&command.SaveCheckpoint{Job: id, Fence: fence, Seq: 1, Data: []byte("row 10")})
		a.finishJob(id, fence, job.Failed)

		before := a.node.proposedCount()
		for _, query := range []string{"", "?dry_run=true"} {
			a.post("/v1/dead-letters/retry"+query, `{"filter":{},"payload":1}`).wantStatus(409)
		}
		if n := a.node.proposedCount() - before; n != 0 {
			t.Errorf("the rejected retry proposed %d commands, want none", n)
		}
		a.post("/v1/dead-letters/retry", `{"filter":{},"queue":"other"}`).wantStatus(200)
	})
}
