package runs

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// aroundClaims returns an option that lets f handle the proposal of each claim.
func aroundClaims(f func(c *command.ClaimRequest, propose func() error) error) func(*Config) {
	return func(c *Config) {
		propose := c.Propose
		c.Propose = func(ctx context.Context, items ...command.Item) (results []command.Result, err error) {
			claim, ok := items[0].Command.(*command.ClaimRequest)
			if !ok {
				return propose(ctx, items...)
			}
			err = f(claim, func() (err error) {
				results, err = propose(ctx, items...)
				return err
			})
			return results, err
		}
	}
}

func TestLeaderChangeFailsOnlySentRequests(t *testing.T) {
	const steps, slots = 12, 8
	for kind, step := range map[string]string{
		"call":   `{call: t, with: slow, needs: [], catch: [{on: [unknown], steps: [{job: lost}]}]}`,
		"notify": `{notify: {url: "http://example.com", body: slow}, needs: [], catch: [{on: [unknown], steps: [{job: lost}]}]}`,
	} {
		for shape, tc := range map[string]struct {
			steps string
			runs  int
		}{
			"wide": {step + "," + step + "," + step + "," + step, steps / 4},
			"loop": {fmt.Sprintf(`{foreach: "${{ range(%d) }}", limit: 100, steps: [%s]}`, steps, step), 1},
			"runs": {step, steps},
		} {
			t.Run(kind+"/"+shape, func(t *testing.T) {
				runTestInBothModes(t, "{workflow: w, steps: ["+tc.steps+"]}", func(h *harness) {
					first := h.restartWithSlowServer(slots)
					var ids []job.ID
					for range tc.runs {
						ids = append(ids, h.startRun("{}"))
						synctest.Wait()
					}
					h.wantStateSoon(ids[0], job.RunRunning)
					second := h.restartWithSlowServer(1) // claims one request
					h.wantStateSoon(ids[0], job.RunRunning)
					h.wantRequests(second, 1)
					third := h.restartWithSlowServer(slots)
					close(third.reply)
					time.Sleep(10 * time.Second)
					sent, lost := first.requests.Load()+1, int64(len(h.executeAllJobs()))
					if lost != sent {
						h.t.Errorf("%d steps have an unknown outcome, but %d were sent", lost, sent)
					}
					h.wantRequests(third, steps-lost)
					for _, id := range ids {
						h.wantStateSoon(id, job.RunCompleted)
					}
					h.wantNoActions()
				})
			})
		}
	}
}

func TestRequestIsNotSentIfItsClaimIsInDoubt(t *testing.T) {
	for name, handle := range map[string]func(propose func() error) error{
		"unknown outcome": func(propose func() error) error { _ = propose(); return job.ErrOutcomeUnknown },
		"already claimed": func(propose func() error) error { _ = propose(); return propose() },
	} {
		t.Run(name, func(t *testing.T) {
			runTestOnce(t, wideWorkflow(2, ""), false, func(h *harness) {
				server := h.restartWithSlowServer(1, aroundClaims(func(_ *command.ClaimRequest, propose func() error) error {
					return handle(propose)
				}))
				close(server.reply)
				h.executeJobsAndWantOutcome(h.startRun("{}"), job.RunFailed, "outcome is unknown")
				h.wantRequests(server, 0)
				h.wantNoActions()
			})
		})
	}
}

func TestPauseDuringClaimParksRequest(t *testing.T) {
	runTestOnce(t, wideWorkflow(2, ""), false, func(h *harness) {
		server := h.restartWithSlowServer(1, aroundClaims(func(c *command.ClaimRequest, propose func() error) error {
			h.MustApply(&command.SendRunMessage{Run: c.Run, Message: model.RunMessage{Kind: model.RunPause}})
			return propose()
		}))
		close(server.reply)
		id := h.startRun("{}")
		h.wantStateSoon(id, job.RunPaused)
		h.wantRequests(server, 0)
		server = h.restartWithSlowServer(1) // the next leader knows that the request was not sent
		close(server.reply)
		h.sendRunMessage(id, model.RunResume, "")
		h.wantStateSoon(id, job.RunCompleted)
		h.wantRequests(server, 2)
		h.wantNoActions()
	})
}

func TestOlderTransitionDoesNotRevertClaim(t *testing.T) {
	runTestOnce(t, wideWorkflow(2, ""), false, func(h *harness) {
		h.restartWithSlowServer(1)
		id := h.startRun("{}")
		h.wantStateSoon(id, job.RunRunning)
		h.stopTerm()
		r := h.getRun(id)
		if !r.Steps[1].Unsent {
			h.t.Fatal("the second step is not queued")
		}
		h.MustApply(&command.ClaimRequest{Run: id, Step: r.Steps[1].ID, AttemptID: r.Steps[1].AttemptID},
			&command.AdvanceRun{Run: id, ExpectedTransitionCount: r.TransitionCount, Transition: model.RunTransition{Status: r.RunStatus, ChangedSteps: r.Steps}})
		server := h.restartWithSlowServer(8)
		h.wantStateSoon(id, job.RunFailed)
		h.wantRequests(server, 0)
	})
}

func TestRequestWaitsWhileItsClaimIsRejectedForOverload(t *testing.T) {
	runTestInBothModes(t, wideWorkflow(1, ""), func(h *harness) {
		recovery := time.Now().Add(3 * time.Second)
		server := h.restartWithSlowServer(1, aroundClaims(func(_ *command.ClaimRequest, propose func() error) error {
			if time.Now().Before(recovery) {
				return job.Errorf(job.Overloaded, "overloaded", "try again")
			}
			return propose()
		}))
		close(server.reply)
		h.wantStateSoon(h.startRun("{}"), job.RunCompleted)
		h.wantRequests(server, 1)
	})
}
