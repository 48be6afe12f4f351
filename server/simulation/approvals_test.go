package simulation

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/model"
)

// retryApprovedRun approves a run that fails after its approved step, and retries it from each step.
func (b *opBuilder) retryApprovedRun() {
	b.put("/v1/workflows/payment", b.workflowWithMarkerStep("payment",
		jsonObject{"id": "approval", "approval": jsonObject{"timeout": "5s"}}, jsonObject{"id": "pay", "log": "paid"}, jsonObject{"fail": "planned failure"}))
	b.post("/v1/workflows/payment/runs", nil)
	b.sleep(200 * time.Millisecond)
	b.post("/v1/runs/@run:0/steps/approval/approve", nil)
	b.add(operation{MethodOrAction: http.MethodPost, Namespace: b.namespace, Path: "/v1/runs/@run:0/retry", Body: `{"from":"pay"}`}) // must have no effect
	b.post("/v1/runs/@run:0/retry", jsonObject{"from": "approval"})
}

// stepAttempt identifies one attempt of a step.
type stepAttempt struct {
	run job.ID
	id  int
}

// approvalUses maps each attempt of a step "approval" to the attempt of the step "pay" that it allowed.
type approvalUses map[stepAttempt]int

// checkEntry checks that the log entry that m has just applied does not reuse an approval.
func (u approvalUses) checkEntry(m *fsm.Machine, events []model.Event) error {
	for _, e := range events {
		if e.Subject.Kind != job.KindRun {
			continue
		}
		r, err := m.WorkflowRun(context.Background(), e.Subject.ID)
		if err != nil {
			continue // the run was deleted
		}
		approval, pay := r.Step("approval"), r.Step("pay")
		if approval == nil || pay == nil || pay.State != job.StepCompleted {
			continue
		}
		key := stepAttempt{r.ID, approval.AttemptID}
		if first, used := u[key]; used && first != pay.AttemptID {
			return fmt.Errorf("run %d reused an approval: step pay completed in attempts %d and %d", r.ID, first, pay.AttemptID)
		}
		u[key] = pay.AttemptID
	}
	return nil
}
