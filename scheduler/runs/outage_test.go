package runs

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// After an outage, a new leader can advance a child run before the run whose timeout has passed.
func TestNestedRetryIsNotSentAfterTimeout(t *testing.T) {
	const call = `{id: send, call: t, retry: {max_attempts: 2, initial: 30s}}` // fails, because the harness has no agents to call
	for name, tc := range map[string]struct {
		fields      string
		wantAttempt bool
		want        job.RunState
	}{
		"loop":           {`timeout: 1m, steps: [{foreach: [1], steps: [CALL]}]`, false, job.RunTimedOut},
		"retried group":  {`timeout: 1m, steps: [{retry: {max_attempts: 2}, steps: [CALL]}]`, false, job.RunTimedOut},
		"child workflow": {`timeout: 1m, steps: [{foreach: [1], steps: [{workflow: other}]}]`, false, job.RunTimedOut},
		"later timeout":  {`timeout: 1h, steps: [{foreach: [1], steps: [CALL]}]`, true, job.RunCompleted},
		"finally":        {`timeout: 1m, steps: [{foreach: [1], steps: [{log: a, finally: [CALL]}]}]`, true, job.RunTimedOut},
		"outer finally":  {`timeout: 1m, steps: [{log: a, finally: [{foreach: [1], steps: [CALL]}]}]`, true, job.RunTimedOut},
	} {
		t.Run(name, func(t *testing.T) {
			runTestOnce(t, "{workflow: w, "+strings.ReplaceAll(tc.fields, "CALL", call)+"}", false, func(h *harness) {
				h.setWorkflow("other", "steps: ["+call+"]")
				id := h.startRun("{}")
				time.Sleep(time.Second)
				synctest.Wait()
				h.stopTerm()
				time.Sleep(2 * time.Minute)

				server := h.restartWithSlowServer(8)
				close(server.reply)
				h.wantStateSoon(id, tc.want)
				if sent := server.requests.Load() > 0; sent != tc.wantAttempt {
					h.t.Errorf("the retry was sent = %t, want %t", sent, tc.wantAttempt)
				}
			})
		})
	}
}

// A queued request can get a slot before the leader has recorded the run's timeout.
func TestUnrecordedTimeoutBlocksQueuedRequest(t *testing.T) {
	const source = `{workflow: w, timeout: 1m, steps: [{id: send, call: t}, {log: a, needs: [], finally: [{id: cleanup, call: t}]}]}`
	runTestOnce(t, source, false, func(h *harness) {
		h.restartWithSlowServer(1)
		id := h.startRun("{}")
		synctest.Wait()
		h.stopTerm()
		time.Sleep(2 * time.Minute)
		for step, want := range map[string]bool{"send": true, "cleanup": false} {
			blocker, err := (&leaderTerm{Service: h.service}).findBlockingRun(h.t.Context(), &leaderAction{run: id, step: step})
			if blocked := blocker != nil; blocked != want || err != nil {
				h.t.Errorf("step %s is blocked = %t with error %v, want %t", step, blocked, err, want)
			}
		}
	})
}
