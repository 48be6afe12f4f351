package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestUndecodablePayloadWaitsForADeployment(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name      string
		permanent bool
		policy    attemptRetryState
		want      job.State
	}{
		{"only attempt", false, attemptRetryState{}, job.Scheduled},
		{"not in retry.on", false, attemptRetryState{retryPolicy: job.Retry{On: []string{"smtp"}}}, job.Scheduled},
		{"in retry.except", false, attemptRetryState{retryPolicy: job.Retry{Except: []string{"bad_payload"}}}, job.Failed},
		{"permanent", true, attemptRetryState{}, job.Failed},
		{"waited too long", false, attemptRetryState{snoozeCount: maxPayloadSnoozes}, job.Failed},
	} {
		op := outcomePolicy{store: new(fakeStore), circuits: new(circuitBreakers), maxSnoozes: 1000}
		att := testAttempt()
		att.attemptRetryState = tt.policy
		att.maxAttempts = 1
		result := wire.Result{Outcome: "failed", Error: &wire.Failure{Kind: "bad_payload", Permanent: tt.permanent}}
		if got := op.decide(att, endingOf(&result)).NextState; got != job.Failed {
			t.Errorf("%s: got %s after the handler ran, want failed", tt.name, got)
		}
		result.Error.BaseKinds = []string{notStartedKind}
		if got := op.decide(att, endingOf(&result)).NextState; got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestSnoozeRuleCountsOnlyRemoteFailures(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		remote            bool
		maxAttempts, want int
	}{
		"local":               {false, 2, 5},
		"local, one attempt":  {false, 1, 4},
		"remote":              {true, 2, 2},
		"remote, one attempt": {true, 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				h.setSetting("max_snoozes", 3)
				h.mustApply(&command.SetJobType{Name: "work", Spec: job.TypeSpec{ErrorRules: []job.ErrorPolicy{{Match: "error", Action: job.ErrorSnooze}}}})
				c := &circuitTest{h, h.connectAgent("x", 1), map[job.ID]wire.Result{}}
				if tt.remote {
					c.makeRemote()
				}
				ids := c.submit(1, model.Spec{MaxAttempts: tt.maxAttempts}, failing)
				c.work(time.Minute)
				c.wantAttempts(ids, tt.want)
			})
		})
	}
}

func TestRetryFilters(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		h.mustApply(&command.SetJobType{Name: "work", Spec: job.TypeSpec{ErrorRules: []job.ErrorPolicy{{Match: "smtp", Action: job.ErrorSnooze}}}})
		a := h.connectAgent("x", 1)
		retry := job.Retry{Initial: job.Hour, Max: job.Hour, On: []string{"exit:75", "http:5xx"}, Except: []string{"http:501"}}
		for _, tt := range []struct {
			outcome string
			failure *wire.Failure
			want    job.State
		}{
			{"failed", &wire.Failure{Kind: "exit", ExitCode: new(75)}, job.Scheduled},
			{"failed", &wire.Failure{Kind: "exit", ExitCode: new(1)}, job.Failed},
			{"failed", &wire.Failure{Kind: "status", HTTPStatus: 503}, job.Scheduled},
			{"failed", &wire.Failure{Kind: "status", HTTPStatus: 503, Permanent: true}, job.Failed},
			{"failed", &wire.Failure{Kind: "status", HTTPStatus: 501}, job.Failed},
			{"failed", &wire.Failure{Kind: "status", HTTPStatus: 429, RetryAfterMillis: 7000}, job.Failed},
			{"failed", &wire.Failure{Kind: "smtp"}, job.Failed},
			{"timed_out", nil, job.TimedOut},
			{"cancelled", nil, job.Scheduled},
		} {
			id := h.submitJob(model.Spec{Retry: retry})
			a.sendResult(a.acceptOnlyDispatch(), tt.outcome, tt.failure)
			if j := h.wantJobState(id, tt.want); tt.failure != nil && j.Attempts[0].Error.HTTPStatus != tt.failure.HTTPStatus {
				t.Errorf("%+v was stored as %+v", tt.failure, j.Attempts[0].Error)
			}
		}
	})
}

func TestRetryOnDoesNotFailAJobWhoseAgentIsLost(t *testing.T) {
	t.Parallel()
	// Cover both ways in which the leader ends the attempt of a silent agent. Without a timeout,
	// the attempt is lost when the lease expires. With a one-second timeout, the attempt times out
	// first.
	for _, timeout := range []job.Duration{0, job.Second} {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{Timeout: timeout, Lease: 5 * job.Minute, Retry: job.Retry{On: []string{"exit:75"}}})
			a.acceptOnlyDispatch()
			time.Sleep(10 * time.Minute)
			if j := h.wantJobState(id, job.Pending); j.Attempts[0].Outcome == 0 {
				t.Errorf("timeout %s: the attempt has not finished", timeout)
			}
		})
	}
}
