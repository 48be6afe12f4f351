package workflow_test

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

// clockEnv is the Env of a run that has no loops.
type clockEnv struct{ workflow.Env }

func (clockEnv) Now() job.Time { return 1 }

var terminateMessage = model.RunMessage{Kind: model.RunCancel, Terminate: true}

func TestTerminationAppliesOnlyToEarlierRetry(t *testing.T) {
	retry := model.RunMessage{Kind: model.RunRetry}
	for name, c := range map[string]struct {
		inbox        []model.RunMessage
		wantState    job.RunState
		wantMessages int
	}{
		"retry first":       {[]model.RunMessage{retry, terminateMessage}, job.RunCancelled, 0},
		"termination first": {[]model.RunMessage{terminateMessage, retry}, job.RunFailed, 1},
	} {
		r := &model.Run{RunStatus: model.RunStatus{State: job.RunFailed}, Inbox: c.inbox}
		r = model.ApplyTransition(r, &workflow.Terminate(r, clockEnv{}).RunTransition)
		if r.State != c.wantState || len(r.Inbox) != c.wantMessages {
			t.Errorf("%s: the run is %s with %d messages, want %s with %d", name, r.State, len(r.Inbox), c.wantState, c.wantMessages)
		}
	}
}

// While the finally steps run, a large output is stored in a separate row and marked as omitted.
func TestTerminatedRunReportsNoOmittedOutput(t *testing.T) {
	r := &model.Run{RunStatus: model.RunStatus{State: job.RunFinishing, Outcome: job.RunCompleted, OutputOmitted: true}, Inbox: []model.RunMessage{terminateMessage}}
	if workflow.Terminate(r, clockEnv{}).Status.OutputOmitted {
		t.Error("the terminated run reports an omitted output")
	}
}
