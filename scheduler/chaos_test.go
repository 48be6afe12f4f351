package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// chaosDriver simulates leader changes and agents that follow the protocol but randomly disconnect,
// restart, hang, reject jobs and fail them. It checks that no two agents hold a job at the same
// time, that a job with max_attempts 1 starts at most once, and that every job finishes.
type chaosDriver struct {
	harness         *harness
	rnd             *rand.Rand
	agents          []*chaosAgent
	jobs            []job.ID
	atMostOnce      map[job.ID]bool // jobs with max_attempts 1
	startCountByJob map[job.ID]int
	// faultsDisabled stops fault injection, so that the remaining jobs can finish.
	faultsDisabled bool
}

// chaosAgent is a fake agent that acts randomly.
type chaosAgent struct {
	*fakeAgent
	connected bool
	// leaseRenewedAt is when the latest acknowledged heartbeat or hello was sent.
	leaseRenewedAt    time.Time
	runningDispatches []*wire.Dispatch
}

func (c *chaosDriver) chance(percent int) bool { return c.rnd.IntN(100) < percent }

func (c *chaosDriver) countAgentsHoldingJob(id job.ID) (n int) {
	for _, a := range c.agents {
		if a.holdsJob(id, 0) {
			n++
		}
	}
	return n
}

func (c *chaosDriver) takeRandomAgentAction(a *chaosAgent) {
	// An agent stops its jobs before its lease can expire on the leader.
	if time.Since(a.leaseRenewedAt) >= 12*time.Second {
		a.dropAllAttempts()
	}
	if a.sessionClosed() {
		a.connected = false
	}
	if !a.connected {
		if c.faultsDisabled || c.chance(4) {
			if c.chance(40) {
				a.dropAllAttempts() // simulate a restart
			}
			a.leaseRenewedAt = time.Now()
			a.connect()
			a.connected = true
		}
		return
	}
	for _, m := range a.takeInbox() {
		c.handleMessage(a, m)
	}
	// Stop running the attempts that the leader has revoked. The fake agent stopped holding them
	// when it received the revocation.
	a.runningDispatches = slices.DeleteFunc(a.runningDispatches, func(d *wire.Dispatch) bool {
		return !a.holdsJob(d.Job, d.Fence)
	})
	if len(a.runningDispatches) > 0 && c.chance(50) {
		d := a.runningDispatches[c.rnd.IntN(len(a.runningDispatches))]
		outcome := "completed"
		if !c.faultsDisabled && c.chance(30) {
			outcome = "failed"
		}
		a.sendResult(d, outcome, nil)
	}
	if c.faultsDisabled {
		return
	}
	switch {
	case c.chance(3):
		a.disconnect()
		a.connected = false
	case c.chance(2):
		a.connected = false // hang without closing the connection
	}
}

func (c *chaosDriver) handleMessage(a *chaosAgent, m wire.Message) {
	switch {
	case m.Dispatch != nil:
		d := m.Dispatch
		if !c.faultsDisabled {
			switch {
			case c.chance(10):
				a.sendMessages(wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence}})
				return
			case c.chance(5):
				return // simulate a lost dispatch
			}
		}
		if n := c.countAgentsHoldingJob(d.Job); n > 0 {
			c.harness.t.Errorf("agent %s started job %d while another agent holds it", a.id, d.Job)
		}
		c.startCountByJob[d.Job]++
		a.holdAttempt(d)
		a.runningDispatches = append(a.runningDispatches, d)
		if c.faultsDisabled || c.chance(70) {
			a.sendMessages(wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}})
		}
	case m.Cancel != nil && !m.Cancel.Revoked:
		i := slices.IndexFunc(a.runningDispatches, func(d *wire.Dispatch) bool { return d.Fence == m.Cancel.Fence && d.Job == m.Cancel.Job })
		if i >= 0 && (c.faultsDisabled || c.chance(70)) {
			a.sendResult(a.runningDispatches[i], "cancelled", nil)
		}
	}
}

// step performs random actions and advances the clock.
func (c *chaosDriver) step() {
	if !c.faultsDisabled {
		switch {
		case c.chance(30):
			spec := model.Spec{Priority: c.rnd.IntN(10), MaxAttempts: 1 + c.rnd.IntN(4)}
			if c.chance(10) {
				spec.RunAt = job.TimeOf(time.Now().Add(5 * time.Second))
			}
			id := c.harness.submitJob(spec)
			c.jobs = append(c.jobs, id)
			c.atMostOnce[id] = spec.MaxAttempts == 1
		case c.chance(5) && len(c.jobs) > 0:
			// The command is rejected if the job has already finished, which is fine.
			_, err := c.harness.propose(c.harness.t.Context(), command.Item{Command: &command.Cancel{Job: c.jobs[c.rnd.IntN(len(c.jobs))]}})
			if err != nil {
				c.harness.t.Fatal(err)
			}
			synctest.Wait()
		case c.chance(2):
			c.harness.restartTerm()
			for _, a := range c.agents {
				if a.connected && !a.sessionClosed() {
					a.fakeAgent.announceSession()
				}
			}
		}
	}
	for _, a := range c.agents {
		c.takeRandomAgentAction(a)
	}
	time.Sleep(time.Duration(c.rnd.IntN(500)) * time.Millisecond)
	synctest.Wait()
	for _, a := range c.agents {
		if a.connected && !a.sessionClosed() && time.Since(a.leaseRenewedAt) >= 5*time.Second {
			sent := time.Now()
			if a.sendHeartbeat() != nil {
				a.leaseRenewedAt = sent
			}
		}
	}
}

func TestChaosKeepsGuarantees(t *testing.T) {
	t.Parallel()
	for seed := range testenv.NormalOrLong[uint64](2, 6) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				c := &chaosDriver{
					harness: h, rnd: rand.New(rand.NewPCG(seed, 99)),
					atMostOnce: make(map[job.ID]bool), startCountByJob: make(map[job.ID]int),
				}
				for i := range 4 {
					c.agents = append(c.agents, &chaosAgent{fakeAgent: h.connectAgent(fmt.Sprint("agent-", i), 1+i), connected: true, leaseRenewedAt: time.Now()})
				}
				for range 500 {
					c.step()
				}
				c.faultsDisabled = true
				unfinished := func(id job.ID) bool { return !h.getJob(id).State.Terminal() }
				for round := 0; round == 0 || round < 10 && slices.ContainsFunc(c.jobs, unfinished); round++ {
					for range 300 {
						c.step()
					}
				}
				for _, id := range c.jobs {
					if j := h.getJob(id); !j.State.Terminal() {
						t.Errorf("job %d is %s, want a terminal state; attempts: %+v", id, j.State, j.Attempts)
					}
					if c.atMostOnce[id] && c.startCountByJob[id] > 1 {
						t.Errorf("job %d started %d times, want at most once; attempts: %+v", id, c.startCountByJob[id], h.getJob(id).Attempts)
					}
				}
				for _, a := range c.agents {
					l, ok := h.scheduler.AgentLoad(model.Key(a.id))
					// An agent whose backoff has tripped may receive only as many jobs as
					// the backoff's window allows, even if it has more slots.
					full := a.hello.Slots
					if l.Backoff != nil {
						full = min(full, max(1, l.Backoff.Window))
					}
					if !ok || l.Assigned != 0 || l.Credit < full {
						t.Errorf("agent %s has load %+v, want no jobs and full credit", a.id, l)
					}
				}
			})
		})
	}
}
