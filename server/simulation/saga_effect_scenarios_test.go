package simulation

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// stepEnding returns a step whose calls end with the given errors in turn, after which it succeeds.
func stepEnding(name string, options []agent.RetryOption, errs ...error) action {
	var calls atomic.Int32
	return func(ctx context.Context) error {
		_, err := agent.Step(ctx, name, func(context.Context) (int, error) {
			if call := int(calls.Add(1)); call <= len(errs) {
				return 0, errs[call-1]
			}
			return 1, nil
		}, options...)
		return err
	}
}

// disconnecting returns a step with one attempt, whose first call ends with an error that is not permanent.
func disconnecting(name string) action {
	return stepEnding(name, []agent.RetryOption{agent.MaxAttempts(1)}, errPlanned)
}

func (s *scenarioRun) wantSagaOutcome(j resource, outcome string) {
	s.t.Helper()
	var got job.Job
	s.get("", j.path, &got)
	if text := strings.TrimSpace(encodeJSON(got.Steps.SagaState().Outcome)); text != outcome {
		s.t.Errorf("the outcome of job %d is %s, want %s", j.id, text, outcome)
	}
}

// judgeFailedSteps checks that only permanent errors and snoozes roll a saga back, in the job and in its children.
func judgeFailedSteps(s *scenarioRun) {
	declined := agent.Permanent(errPlanned)
	inChild := func(actions ...action) action {
		return childStep("ship", scriptTask.With(s.addScript(scriptOf(actions...))))
	}
	run := func(ship action) resource {
		j := s.submitScript(scriptOf(inSaga(charge, ship)))
		time.Sleep(30 * time.Second)
		return j
	}
	waitInVain := func(ctx context.Context) error {
		_, err := agent.WaitForTimeout(ctx, "wait", "go", time.Second)
		return err
	}

	for _, ship := range []action{
		stepEnding("ship", nil, agent.Snooze(time.Second), declined),
		inChild(stepEnding("look", nil, errPlanned), failingStep),
		inChild(waitInVain),
	} {
		s.wantFailureText(run(ship), "undone: charge")
		s.wantStarts("refund")
	}

	var many []action
	for i := range 101 {
		many = append(many, ignoringError(disconnecting(fmt.Sprint("many-", i))))
	}
	for _, ship := range []action{
		stepEnding("ship", nil, errPlanned, declined),
		sequence(ignoringError(disconnecting("ship")), failingStep),
		inChild(stepEnding("post", nil, errPlanned, declined)),
		inChild(inChild(disconnecting("post"))),
		inChild(inSaga(functionStep("post", 0)), failingStep),
		inChild(sequence(many...), failingStep),
	} {
		j := run(ship)
		s.wantFailure(j, job.SagaUndecidedKind, "no_effect")
		s.wantSagaOutcome(j, `{"standing":["charge"],"unknown":["ship"]}`)

		s.post(j.path+"/rollback", nil)
		s.wantStarts("refund")
		s.wantSagaOutcome(j, `{"undone":["charge"],"unknown":["ship"]}`)
	}
}

func (s *scenarioRun) wantFailureText(j resource, text string) {
	s.t.Helper()
	s.want(j.path, jsonObject{"state": "failed", "error": jsonObject{"message": containing(text)}})
}

// judgeFailedRuns checks that a child run is judged by the step that failed it.
func judgeFailedRuns(s *scenarioRun) {
	run := func(step jsonObject) resource {
		s.putWorkflow("shipping", step)
		child := jsonObject{"kind": "invoke", "count": 1, "jobs": []jsonObject{{"workflow": "shipping"}}}
		return s.submitRaw(jsonObject{"outcome": "failed", "error": jsonObject{"message": "planned failure", "permanent": true}},
			sagaMessage("compensate", jsonObject{"step": "charge", "job": newTask("refund")}),
			sagaMessage("begin", jsonObject{"step": "ship"}),
			jsonObject{"step": jsonObject{"name": "ship", "children": child}},
			sagaMessage("leave"))
	}
	shipWith := func(ship action) jsonObject {
		return jsonObject{"job": scriptTask.Type, "with": s.addScript(scriptOf(ship))}
	}

	for _, step := range []jsonObject{{"fail": "no truck"}, shipWith(failingStep)} {
		s.wantFailureText(run(step), "undone: charge")
		s.wantStarts("refund")
	}
	s.wantFailure(run(shipWith(disconnecting("post"))), job.SagaUndecidedKind, "unknown outcome: ship")
}

// retryAfterOutage checks that a bulk retry, like its previews, continues only the orders that were not cancelled.
func retryAfterOutage(s *scenarioRun) {
	tagged := jsonObject{"tags": []string{"outage"}}
	undecided := s.submitScript(scriptOf(inSaga(charge, disconnecting("ship"))), tagged)
	rolledBack := s.submitScript(scriptOf(inSaga(charge, failingStep)), tagged)
	s.wantStarts("refund")
	cancelled := s.submitScript(scriptOf(inSaga(charge, stepEnding("ship", nil, errPlanned))),
		tagged, jsonObject{"retry": jsonObject{"backoff": "fixed", "initial": "1h"}})
	time.Sleep(5 * time.Second)
	s.post(cancelled.path+"/cancel", jsonObject{"reason": "changed my mind"})
	time.Sleep(5 * time.Second)

	filter := jsonObject{"tag": "outage"}
	for path, body := range map[string]jsonObject{
		"/v1/dead-letters/retry": {"filter": filter, "dry_run": true},
		"/v1/operations/preview": {"filter": filter, "action": "retry"},
	} {
		preview := s.request(http.MethodPost, path, body).Body.String()
		for _, want := range []string{`"matched":1,`, `"cancelled_sagas":1,"undecided_sagas":1`, fmt.Sprintf(`"need_step":[%d]`, rolledBack.id)} {
			if !strings.Contains(preview, want) {
				s.t.Errorf("POST %s returned %s, want %s", path, preview, want)
			}
		}
	}

	s.post("/v1/dead-letters/retry", jsonObject{"filter": filter})
	s.wantState("completed", undecided)
	s.wantFailure(cancelled, job.SagaUndecidedKind, "cancellation reason: changed my mind")
}

// reopenFinishedSaga checks that a block's steps stand after it has finished, and rejoin it in a retry.
func reopenFinishedSaga(s *scenarioRun) {
	var isRetry atomic.Bool
	points := func(ctx context.Context) error {
		if isRetry.Load() {
			return failingStep(ctx)
		}
		return functionStep("points", 0)(ctx)
	}
	j := s.submitScript(scriptOf(inSaga(charge, functionStep("ship", 0), points), failingStep))
	s.wantFailureText(j, "finished, and stands; standing: charge, ship, points")

	isRetry.Store(true)
	s.post(j.path+"/retry", jsonObject{"from": "points"})
	s.wantStarts("refund")
	s.want(j.path+"/explain", jsonObject{"reasons": containing("undone: charge; standing: ship")})

	var blocks []action
	for i := range 101 {
		name := fmt.Sprint("item-", i)
		blocks = append(blocks, func(ctx context.Context) error { return agent.Saga(ctx, name, functionStep(name, 0)) })
	}
	many := s.submitScript(scriptOf(sequence(blocks...), failingStep))
	time.Sleep(30 * time.Second)
	s.wantFailureText(many, "not listed: 1")
}

// upgradeSagas checks that a saga keeps the verdict that it got at version 3, and that a later verdict counts the
// errors from before the upgrade.
func upgradeSagas(s *scenarioRun) func() {
	rolledBack := s.submitScript(scriptOf(inSaga(charge, disconnecting("ship"))))
	s.wantStarts("refund")
	rollingBack := s.submitScript(scriptOf(inSaga(bulkCharge, disconnecting("ship"))))
	caught := s.submitScript(scriptOf(inSaga(charge, ignoringError(disconnecting("ship")), awaitGo, failingStep)))
	retrying := s.submitScript(scriptOf(inSaga(charge, stepEnding("ship", nil, errPlanned, agent.Permanent(errPlanned)))),
		jsonObject{"retry": jsonObject{"backoff": "fixed", "initial": "1h"}})
	time.Sleep(5 * time.Second)

	return func() {
		s.wantSagaOutcome(rolledBack, `{"undone":["charge"]}`)
		s.post("/v1/queues/bulk/resume", nil)
		s.wantStarts("refund")
		s.wantSagaOutcome(rollingBack, `{"undone":["charge"],"unknown":["ship"]}`)

		s.post(caught.path+"/signals/go", nil)
		s.post(retrying.path+"/promote", nil)
		s.wantFailure(caught, job.SagaUndecidedKind, "unknown outcome: ship")
		s.wantFailure(retrying, job.SagaUndecidedKind, "unknown outcome: ship")
	}
}
