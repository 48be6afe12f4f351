package simulation

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// pendingRequest returns the request ID of a run's only wait or approval.
func (s *scenarioRun) pendingRequest(run resource) string {
	s.t.Helper()
	var got api.Run
	s.get("", run.path+"?graph=true", &got)
	if len(got.Waiting) != 1 {
		s.t.Fatalf("run %d waits for %+v, want one step", run.id, got.Waiting)
	}
	return got.Waiting[0].Request
}

// signalOneWait checks that the copies of a signal for one request do not end the next wait.
func signalOneWait(s *scenarioRun) {
	wait := func(id string) jsonObject { return jsonObject{"id": id, "wait": jsonObject{"signal": "go"}} }
	s.putWorkflow("gates", wait("first"), wait("second"))
	run := s.startRun("gates")
	path := run.path + "/signals/go?request=" + s.pendingRequest(run)
	var accepted atomic.Int64
	for range 2 {
		s.sendAsync(operation{MethodOrAction: http.MethodPost, Path: path}, func(w response) {
			if w.ok() {
				accepted.Add(1)
			}
		})
	}
	s.asyncRequestWG.Wait()
	if accepted.Load() != 1 {
		s.t.Errorf("%d concurrent signals were accepted, want 1", accepted.Load())
	}
	s.wantRejection(path, nil, "no_pending_wait")
	s.want(run.path+"?graph=true", jsonObject{"waiting": containing(`"second"`)})

	s.post(run.path+"/signals/go", nil)
	s.wantState("completed", run)
}

func delayRetryOfCall(s *scenarioRun) {
	var calls atomic.Int64
	s.startExtraAgent("throttled", func(a *agent.Agent) {
		agent.Handle(a, "throttled", func(context.Context, *agent.Job[any]) (bool, error) {
			s.noteStart("call")
			if calls.Add(1) == 1 {
				return false, agent.RetryAfter(errPlanned, 20*time.Second)
			}
			return true, nil
		})
	})
	s.putWorkflow("caller", jsonObject{"call": "throttled", "retry": jsonObject{"max_attempts": 2, "backoff": "fixed", "initial": "1s"}})
	run := s.startRun("caller")
	time.Sleep(15 * time.Second)
	s.wantStarts("call")

	time.Sleep(10 * time.Second)
	s.wantStarts("call")
	s.wantState("completed", run)
}

// retryRejectedEvents checks that an event which cannot start its run leaves a failed run. The run can be
// retried if it has an input.
func retryRejectedEvents(s *scenarioRun) {
	s.put("/v1/workflows/ship", jsonObject{
		"workflow": "ship",
		"input":    jsonObject{"order": jsonObject{"type": "integer"}},
		"triggers": []jsonObject{{"event": jsonObject{"type": "order.paid"}, "input": jsonObject{"order": "${{ event.data }}"}}},
		"steps":    []jsonObject{{"wait": jsonObject{"signal": "go"}}},
	})
	s.put("/v1/namespaces/default/quotas", jsonObject{"unfinished_runs": 1})
	for _, order := range []any{1, "2", 3} {
		s.post("/v1/events", jsonObject{"type": "order.paid", "data": order})
	}
	time.Sleep(5 * time.Second)
	runs := s.list("runs", "workflow=ship", 3)
	invalid, overQuota := runs[1], runs[2]
	s.want(invalid.path, jsonObject{"state": "failed", "error": jsonObject{"kind": "invalid_event"}, "event": jsonObject{"data": "2"}})
	s.want(overQuota.path, jsonObject{"state": "failed", "error": jsonObject{"kind": "quota_exceeded"}})

	s.put("/v1/namespaces/default/quotas", jsonObject{})
	s.post(overQuota.path+"/retry", nil)
	s.post(overQuota.path+"/signals/go", nil)
	s.want(overQuota.path, jsonObject{"state": "completed", "input": jsonObject{"order": 3}})
	s.wantRejection(invalid.path+"/retry", nil, "run_not_retryable")
}
