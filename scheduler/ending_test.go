package scheduler

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// endingGiven describes a job before its first attempt ends. By default, it has two attempts and a backoff of an hour.
type endingGiven struct {
	oneAttempt, cancelled, remote, unique bool
	retryOn                               []string
	timeout                               job.Duration
	zeroSetting                           string
}

// endingWant describes the job afterward.
type endingWant struct {
	outcome                 string
	state                   job.State
	failures, lost, snoozed int
	delay                   job.Duration
	held, warning           bool
}

// These endings have no result.
const (
	agentRejects  = "rejects"
	agentVanishes = "vanishes"
	agentHangs    = "hangs"
	agentStops    = "stops"
)

func TestEndings(t *testing.T) {
	t.Parallel()
	type (
		given = endingGiven
		want  = endingWant
	)
	const (
		completed = `{"outcome":"completed","result":1}`
		failed    = `{"outcome":"failed","error":{"kind":"error"}}`
		permanent = `{"outcome":"failed","error":{"permanent":true}}`
		throttled = `{"outcome":"failed","error":{"retry_after_ms":60000}}`
		undecoded = `{"outcome":"failed","error":{"base_kinds":["handler_not_started"]}}`
		unknown   = `{"outcome":"failed","unknown":{}}`
		mayRun    = `{"outcome":"failed","unknown":{"may_run_ms":7200000}}`
		timedOut  = `{"outcome":"timed_out"}`
		cancelled = `{"outcome":"cancelled"}`
		snoozed   = `{"outcome":"snoozed","snooze_ms":60000}`
		suspended = `{"outcome":"suspended","waits":["nap"]}`
		replay    = `{"outcome":"replay"}`
		notReady  = `{"outcome":"not_ready"}`
	)
	smtp := []string{"smtp"}

	for _, tt := range []struct {
		name, ending string
		given        given
		want         want
	}{
		{"success", completed, given{}, want{outcome: "completed", state: job.Completed}},
		{"discarded result", `{"outcome":"completed","result_discarded":true}`, given{}, want{outcome: "completed", state: job.Completed}},
		{"success despite a cancellation", completed, given{cancelled: true}, want{outcome: "completed", state: job.Completed}},

		{"failure", failed, given{}, want{outcome: "failed", state: job.Scheduled, failures: 1, delay: job.Hour}},
		{"last failure", failed, given{oneAttempt: true}, want{outcome: "failed", state: job.Failed, failures: 1}},
		{"failure outside retry.on", failed, given{retryOn: smtp}, want{outcome: "failed", state: job.Failed, failures: 1}},
		{"permanent failure", permanent, given{}, want{outcome: "failed", state: job.Failed, failures: 1}},
		{"failure with a delay", throttled, given{}, want{outcome: "failed", state: job.Scheduled, failures: 1, delay: job.Minute}},
		{"undecodable payload", undecoded, given{oneAttempt: true}, want{outcome: "snoozed", state: job.Scheduled, snoozed: 1, delay: job.Second}},

		{"timeout", timedOut, given{}, want{outcome: "timed_out", state: job.Scheduled, failures: 1, delay: job.Hour}},
		{"last timeout", timedOut, given{oneAttempt: true}, want{outcome: "timed_out", state: job.TimedOut, failures: 1}},
		{"timeout outside retry.on", timedOut, given{retryOn: smtp}, want{outcome: "timed_out", state: job.TimedOut, failures: 1}},
		{"ignored timeout", agentHangs, given{timeout: job.Second, retryOn: smtp}, want{outcome: "timed_out", state: job.Scheduled, failures: 1, delay: job.Hour}},

		{"cancellation", cancelled, given{cancelled: true}, want{outcome: "cancelled", state: job.Cancelled}},
		{"ignored cancellation", agentHangs, given{cancelled: true}, want{outcome: "cancelled", state: job.Cancelled}},
		{"unrequested cancellation", cancelled, given{retryOn: smtp}, want{outcome: "failed", state: job.Scheduled, failures: 1, delay: job.Hour}},
		{"failure after a cancellation", failed, given{cancelled: true}, want{outcome: "cancelled", state: job.Cancelled}},
		{"suspension after a cancellation", suspended, given{cancelled: true}, want{outcome: "cancelled", state: job.Cancelled}},
		{"rejection after a cancellation", agentRejects, given{cancelled: true}, want{outcome: "revoked", state: job.Cancelled}},

		{"snooze", snoozed, given{oneAttempt: true}, want{outcome: "snoozed", state: job.Scheduled, snoozed: 1, delay: job.Minute}},
		{"too many snoozes", snoozed, given{zeroSetting: "max_snoozes"}, want{outcome: "failed", state: job.Scheduled, failures: 1, delay: job.Minute}},
		{"suspension", suspended, given{zeroSetting: "max_snoozes"}, want{outcome: "suspended", state: job.Scheduled, delay: job.Minute}},
		{"replay", replay, given{zeroSetting: "max_snoozes"}, want{outcome: "replay", state: job.Pending}},
		{"handler not ready", notReady, given{zeroSetting: "max_snoozes"}, want{outcome: "not_ready", state: job.Scheduled, delay: job.Second}},

		{"rejection", agentRejects, given{oneAttempt: true}, want{outcome: "revoked", state: job.Pending}},
		{"loss", agentVanishes, given{}, want{outcome: "lost", state: job.Pending, lost: 1}},
		{"loss of the only attempt", agentVanishes, given{oneAttempt: true}, want{outcome: "lost", state: job.Failed, lost: 1}},
		{"shutdown", agentStops, given{}, want{outcome: "lost", state: job.Pending, lost: 1}},
		{"shutdown during the only attempt", agentStops, given{oneAttempt: true}, want{outcome: "lost", state: job.Failed, lost: 1}},
		{"too many losses", agentVanishes, given{zeroSetting: "max_lost"}, want{outcome: "lost", state: job.Failed, lost: 1}},

		{"work may have finished", unknown, given{}, want{outcome: "failed", state: job.Scheduled, failures: 1, delay: job.Hour, warning: true}},
		{"work may continue", mayRun, given{}, want{outcome: "failed", state: job.Scheduled, failures: 1, delay: 2 * job.Hour, held: true, warning: true}},
		{"exclusive work may continue", mayRun, given{unique: true}, want{state: job.Running, held: true, warning: true}},
		{"loss of remote work", agentVanishes, given{remote: true}, want{outcome: "lost", state: job.Scheduled, failures: 1, delay: job.Hour, held: true, warning: true}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				agent, d := tt.given.start(h)
				if tt.ending == suspended {
					h.mustApply(&command.StartWait{Job: d.Job, Fence: d.Fence, Name: "nap", Wait: command.Wait{Timeout: job.Minute}})
				}
				if tt.given.cancelled {
					h.mustApply(&command.Cancel{Job: d.Job})
				}
				agent.endAttempt(d, tt.ending)

				j := h.getJob(d.Job)
				got := want{state: j.State, failures: j.Failures, lost: j.Lost, snoozed: j.Snoozed, held: j.HeldUntil != 0, warning: j.Warning != ""}
				if at := j.Attempts[0]; at.Outcome != 0 {
					got.outcome = at.Outcome.String()
					got.delay = max(0, j.ReadyAt.Sub(at.FinishedAt)) / job.Second * job.Second // a sleep is rounded up by 1 ms
				}
				if got != tt.want {
					h.t.Errorf("got %+v, want %+v", got, tt.want)
				}
			})
		})
	}
}

// start dispatches the job to an agent that accepts no further attempts.
func (g endingGiven) start(h *harness) (*fakeAgent, *wire.Dispatch) {
	if g.zeroSetting != "" {
		h.setSetting(g.zeroSetting, 0)
	}
	agent := h.connectAgent("x", 1)
	if g.remote {
		agent.hello.Capabilities = []job.Capability{{Type: "work", RemoteTimeoutMillis: 600_000}}
		agent.connect()
	}

	spec := model.Spec{MaxAttempts: 2, Timeout: g.timeout, Retry: job.Retry{Backoff: job.BackoffList, Delays: []job.Duration{job.Hour}, NoJitter: true, On: g.retryOn}}
	if g.oneAttempt {
		spec.MaxAttempts = 1
	}
	if g.unique {
		spec.Unique = &model.Unique{}
	}
	h.submitJob(spec)
	d := agent.acceptOnlyDispatch()
	agent.sendMessages(wire.Message{Drain: &wire.Drain{}})
	return agent, d
}

func (f *fakeAgent) endAttempt(d *wire.Dispatch, ending string) {
	h := f.harness
	switch ending {
	case agentRejects:
		f.sendMessages(wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence}})
	case agentStops:
		f.releaseAttempt(d.Job)
		f.sendHeartbeat()
		f.sendMessages(wire.Message{Bye: &wire.Bye{}})
	case agentHangs:
		h.advanceClock(2 * time.Minute)
		fallthrough
	case agentVanishes:
		f.skipHeartbeats = true
		h.advanceClock(5 * time.Minute)
	default:
		res := &wire.Result{Job: d.Job, Fence: d.Fence}
		if err := json.Unmarshal([]byte(ending), res); err != nil {
			h.t.Fatal(err)
		}
		for _, delivery := range []string{"result", "duplicate"} {
			f.takeInbox()
			f.sendMessages(wire.Message{Result: res})
			if !slices.ContainsFunc(f.takeInbox(), func(m wire.Message) bool { return m.ResultAck != nil && m.ResultAck.Accepted }) {
				h.t.Errorf("the %s was not accepted", delivery)
			}
		}
	}
}
