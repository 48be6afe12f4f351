//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// sagaJobType charges, reserves and ships in a saga block. Each step and compensation first appends its effect to the
// job's ledger, and the step that the payload names then misbehaves. The job has one attempt, so a fault in "reserve",
// which is always compensated, rolls it back. A fault in "ship" leaves it undecided.
const sagaJobType = "order"

const (
	shippedLedger = "charge reserve ship"
	undoneLedger  = "charge reserve release refund"
)

// rolledBackLedgers includes the ledgers of a saga that a busy machine has interrupted before its fault.
var rolledBackLedgers = []string{"", "charge refund", "charge release refund", undoneLedger}

func sagaScenarios(runtime sdkRuntime, fault sdkFault) (scenarios []sdkScenario) {
	behavior := "sleep"
	if fault.name == "crash" {
		if runtime.inProcess {
			return nil
		}
		behavior = "exit"
	}
	for _, step := range []string{"reserve", "ship"} {
		scenarios = append(scenarios, sdkScenario{runtime: runtime, behavior: behavior, fault: fault, sagaStep: step})
	}
	return scenarios
}

// startSaga submits the target, and waits until it misbehaves or has finished.
func (c *sdkCase) startSaga(ctx context.Context) error {
	j := &c.target
	j.SagaStep = c.sagaStep
	j.Ledger = j.Records + ".ledger"
	if err := errors.Join(j.createFiles(), os.WriteFile(j.Ledger, nil, 0o600)); err != nil {
		return err
	}

	created, err := c.client.Submit(ctx, api.Submission{Type: sagaJobType, Queue: c.name, Payload: j, Timeout: c.fault.jobTimeout, MaxAttempts: 1})
	if err != nil {
		return err
	}
	j.id = created.ID
	return c.poll(ctx, fmt.Sprintf("job %d did not start", j.id), func(ctx context.Context) bool {
		if j.hasRecords() {
			return true
		}
		current, err := c.client.Jobs.Get(ctx, j.id)
		return err == nil && current.State.Terminal()
	})
}

// settleSaga waits until the target has finished. As its operator, it continues the saga whenever it is undecided.
func (c *sdkCase) settleSaga(ctx context.Context) error {
	j := &c.target
	if c.fault.name == "cancel" || !j.hasRecords() {
		time.AfterFunc(time.Second, j.release) // a cancellation waits for the running step
	}

	return c.poll(ctx, fmt.Sprintf("job %d was not settled", j.id), func(ctx context.Context) bool {
		current, err := c.client.Jobs.Get(ctx, j.id)
		if err != nil || !current.OwesRollback() {
			return err == nil && current.State.Terminal()
		}

		ledger := c.readLedger()
		hasUndone := strings.Contains(ledger, "release") || strings.Contains(ledger, "refund")
		hidesCharge := strings.Contains(ledger, "charge") && !strings.Contains(current.Error.Message, "charge")
		if current.Error.Kind != job.SagaUndecidedKind || hasUndone || hidesCharge {
			c.harness.violations.add(32, "%s: job %d has the error %+v, and its ledger is %q", c.name, j.id, current.Error, ledger)
		}
		_, _ = c.client.Jobs.Retry(ctx, j.id) // the next poll repeats a failed request
		return false
	})
}

// readLedger returns the target's effects. It omits immediate repetitions, because each runs at least once.
func (c *sdkCase) readLedger() string {
	text, err := os.ReadFile(c.target.Ledger)
	if err != nil {
		c.harness.violations.add(32, "%s: %v", c.name, err)
	}
	return strings.Join(slices.Compact(strings.Fields(string(text))), " ")
}

// checkSaga checks the ledger of a settled saga (invariant 32). It returns an error if the fault did not hit the step.
func (c *sdkCase) checkSaga(j *job.Job, spans []attemptSpan) (missed error) {
	ledger := c.readLedger()
	c.harness.logf("%s: job %d is %s, and its ledger is %q", c.name, j.ID, j.State, ledger)

	// A cancellation during the last step undoes nothing, because that step has no compensation.
	isShipped := ledger == shippedLedger && (j.State == job.Completed || j.State == job.Cancelled)
	isUndone := slices.Contains(rolledBackLedgers, ledger) && j.State != job.Completed
	if !isShipped && !isUndone {
		c.harness.violations.add(32, "%s: job %d is %s with the error %+v, and its ledger is %q", c.name, j.ID, j.State, j.Error, ledger)
	}

	if len(spans) == 0 {
		return errors.New("the step did not start")
	}
	hit := attemptWithFence(j.Attempts, spans[0].fence)
	if c.fault.name != "cancel" && !slices.Contains(c.fault.outcomes, hit.Outcome) {
		return fmt.Errorf("the attempt's outcome is %s (%+v), want one of %v", hit.Outcome, hit.Error, c.fault.outcomes)
	}

	want := shippedLedger
	if c.sagaStep == "reserve" && hit.Outcome != job.OutcomeRevoked { // a revoked attempt does not count
		want = undoneLedger
	}
	if ledger != want {
		return fmt.Errorf("the ledger is %q, want %q", ledger, want)
	}
	return nil
}
