package runs

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/internal/workflow"
)

// readCountingEnv counts how often a transition reads each run.
type readCountingEnv struct {
	workflow.AsyncEventEnv
	reads map[job.ID]int
}

func (e readCountingEnv) wrap(id job.ID, w workflow.Env) workflow.Env {
	e.reads[id]++
	e.AsyncEventEnv, _ = w.(workflow.AsyncEventEnv)
	return e
}

func (e readCountingEnv) Run(id job.ID) (*model.Run, workflow.Env) {
	r, w := e.AsyncEventEnv.Run(id)
	return r, e.wrap(id, w)
}

func (e readCountingEnv) RunWithDefinition(id job.ID) (*workflow.Definition, *model.Run, workflow.Env) {
	d, r, w := e.AsyncEventEnv.RunWithDefinition(id)
	return d, r, e.wrap(id, w)
}

func TestOrderingReadsFewRuns(t *testing.T) {
	testenv.SkipIfShort(t)
	loop := func(n int, steps string) string {
		return fmt.Sprintf(`{foreach: "${{ range(%d) }}", limit: %[1]d, steps: [%s]}`, n, steps)
	}
	race := func(a, b string) string { return "{mode: race, parallel: {a: [" + a + "], b: [" + b + "]}}" }
	const timer, event = "{id: due, delay: 1m}", "{id: due, wait: {event: {type: order.paid}}}"
	for name, tc := range map[string]struct {
		step    string
		maxRuns int
	}{
		"small loop":                 {loop(1, race(timer, loop(20, "{wait: go}"))), 22},
		"large loop":                 {race(timer, loop(101, "{wait: go}")), 0},
		"nested loops":               {race(timer, loop(11, loop(11, "{delay: 1h}"))), 12},
		"large runs":                 {race(timer, loop(30, `{set: "`+strings.Repeat("x", 200<<10)+`"}, {delay: 1h}`)), 22},
		"timers in large loop":       {race(loop(101, timer), loop(5, "{wait: go}")), 1},
		"timers in nested loops":     {race(loop(11, loop(11, timer)), loop(5, "{wait: go}")), 2},
		"event waits in large loops": {race(loop(101, event), loop(5, "{delay: 1h}")), 1},
	} {
		t.Run(name, func(t *testing.T) {
			runTestOnce(t, "{workflow: w, steps: ["+tc.step+"]}", false, func(h *harness) {
				id := h.startRun("{}")
				time.Sleep(time.Second)
				r := *h.findRunWithStep(id, "due")
				d, err := h.definitions.ForRun(h.t.Context(), &r)
				if err != nil {
					h.t.Fatal(err)
				}
				now := h.service.wallNow().Add(job.Minute)
				if strings.Contains(tc.step, event) {
					r.Inbox = []model.RunMessage{{Kind: model.RunEvent, Step: "due", Payload: job.JSON(`{"time":"` + now.String() + `"}`)}}
				}
				env := readCountingEnv{&runEnv{term: h.service.activeTerm.Load(), ctx: h.t.Context(), run: &r, now: now}, make(map[job.ID]int)}
				change := workflow.Advance(d, &r, env)
				if got := model.ApplyTransition(&r, &change.RunTransition).Step("due").State; got != job.StepCompleted {
					h.t.Errorf("the step is %s, want completed", got)
				}
				if len(env.reads) > tc.maxRuns {
					h.t.Errorf("the transition read %d runs, want at most %d", len(env.reads), tc.maxRuns)
				}
				if n := env.reads[id]; n > 3 {
					h.t.Errorf("the transition read the top-level run %d times, want at most 3", n)
				}
			})
		})
	}
}

func TestOtherRunHoldsTimerForLimitedTime(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{timeout: 1m, foreach: [1], steps: ["+waitForPaid+"]}]}", false, func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		defer h.stallMatchers()()
		time.Sleep(time.Minute + 4*time.Second)
		if state := h.getRun(id).State; state != job.RunRunning {
			h.t.Errorf("the run is %s, want its timer to be held", state)
		}
		time.Sleep(3 * time.Second)
		if state := h.getRun(id).State; state != job.RunFailed {
			h.t.Errorf("the run is %s, want failed", state)
		}
	})
}

func TestCostlyPollsSlowDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const runs, cost, length = 100, 5 * time.Millisecond, 2 * time.Minute
		s, start := newShard(), time.Now()
		poll := func(namespace string, cost time.Duration) time.Duration {
			r := &model.Run{}
			r.Namespace, r.WakeAt = namespace, job.TimeOf(start)
			return s.pollInterval(r, job.TimeOf(time.Now()), cost).Duration()
		}
		var spent, interval time.Duration
		for ; time.Since(start) < length; time.Sleep(interval / runs) {
			interval, spent = poll("busy", cost), spent+cost
		}
		if spent > length/8 {
			t.Errorf("polls took %s of %s, want about a tenth", spent, length)
		}
		if got := poll("other", cost); got != slowPollInterval.Duration() {
			t.Errorf("another namespace polls every %s, want %s", got, slowPollInterval)
		}
	})
}

// A run's own event wait can hold its timeout for longer than maxHoldTime. The later timers of its
// children must still wait for that timeout.
func TestChildWaitsForHeldTimeout(t *testing.T) {
	const work = "{foreach: [1], steps: [{delay: 61s}, {id: forbidden, set: 1}]}"
	runTestOnce(t, "{workflow: w, steps: [{timeout: 1m, mode: race, parallel: {a: ["+waitForPaid+"], b: ["+work+"]}}]}", false, func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		catchUp := h.stallMatchers()
		time.Sleep(3 * time.Minute)
		catchUp()
		time.Sleep(10 * time.Second)
		if state, started := h.getRun(id).State, h.findRunWithStep(id, "forbidden") != nil; state != job.RunFailed || started {
			h.t.Errorf("the run is %s, and the step after the delay started = %t; want failed and false", state, started)
		}
	})
}
