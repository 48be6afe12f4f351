package runs

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testenv"
)

// useSlowLog starts a term whose proposals are committed in order of arrival, and take time in
// proportion to their size. The result counts the changes to runs that have been committed.
func (h *harness) useSlowLog() *atomic.Int64 {
	committed, turn := new(atomic.Int64), make(chan struct{}, 1)
	h.restartWith(func(c *Config) {
		c.Propose = func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
			n := 0
			for _, it := range items {
				if n++; it.Command.Kind() == command.KindAdvanceRun {
					n += max(0, len(it.Command.(*command.AdvanceRun).MessagesToRuns)-1)
				}
			}
			turn <- struct{}{}
			defer func() { <-turn }()
			time.Sleep(time.Duration(n) * 100 * time.Microsecond)
			committed.Add(int64(n))
			return h.Propose(ctx, items...)
		}
	})
	return committed
}

func (h *harness) applyInNamespace(namespace string, c command.Command) command.Result {
	h.t.Helper()
	results, err := h.Propose(h.t.Context(), command.Item{Namespace: namespace, Command: c})
	if err != nil || results[0].Err != nil {
		h.t.Fatalf("%T: %v, %v", c, results, err)
	}
	return results[0]
}

func TestBacklogDoesNotDelayOtherNamespaces(t *testing.T) {
	const (
		iterations = 1200
		// A run waits for at most two proposals from each shard and from one other goroutine.
		maxWait = 2 * (numShards + 1) * contendedRunsPerProposal
	)
	source := fmt.Sprintf(`{workflow: w, steps: [{parallel: {
		a: [{foreach: "${{ range(%[1]d) }}", limit: %[1]d, steps: [{wait: {event: {type: a.go}}}]}],
		b: [{wait: {event: {type: a.fail}}}, {fail: x}]}}]}`, iterations)
	for name, tc := range map[string]struct {
		message *model.RunMessage
		event   string
		want    job.RunState
	}{
		"cancel":    {message: cancelMessage, want: job.RunCancelled},
		"terminate": {message: terminateMessage, want: job.RunCancelled},
		"pause":     {message: &model.RunMessage{Kind: model.RunPause}, want: job.RunPaused},
		"event":     {event: "a.go", want: job.RunRunning},
		"failure":   {event: "a.fail", want: job.RunFailed},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "cancel" && name != "event" {
				testenv.RequireLong(t, "starts 1,200 iterations")
			}
			runTestOnce(t, source, false, func(h *harness) {
				committed := h.useSlowLog()
				h.MustApply(&command.SetNamespace{Name: "small"})
				h.applyInNamespace("small", &command.SetWorkflow{Name: "w", Source: []byte("{workflow: w, steps: [{log: a}]}")})
				spec, err := h.definitions.NewRunSpec(h.t.Context(), "small", "w", 0, job.JSON("{}"))
				if err != nil {
					h.t.Fatal(err)
				}
				// probe returns the number of changes that are committed before a small run finishes.
				probe := func() int64 {
					before := committed.Load()
					for id := h.applyInNamespace("small", &command.StartRun{Spec: *spec}).Job; !h.getRun(id).State.Ended(); {
						time.Sleep(time.Millisecond)
					}
					return committed.Load() - before
				}
				id := h.startRun("{}")
				time.Sleep(10 * time.Second)
				probe()
				start := committed.Load()
				if tc.message != nil {
					h.MustApply(&command.SendRunMessage{Run: id, Message: *tc.message})
				} else {
					h.MustApply(&command.EmitEvent{Event: model.CustomEvent{Type: tc.event}})
				}
				var worst int64
				for committed.Load()-start < 2*iterations {
					worst = max(worst, probe())
				}
				if worst > maxWait {
					h.t.Errorf("a run in another namespace waited for %d changes, want at most %d", worst, maxWait)
				}
				time.Sleep(10 * time.Second)
				if got := h.getRun(id).ClientView().State; got != tc.want {
					h.t.Errorf("the large run is %s, want %s", got, tc.want)
				}
			})
		})
	}
}

func TestOnlyCompetingNamespacesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a namespaceActivity
		want := func(n int) {
			t.Helper()
			if got := a.maxRunsPerProposal(""); got != n {
				t.Errorf("limit = %d, want %d", got, n)
			}
		}
		a.record("")
		a.record(job.DefaultNamespace)
		want(maxRunsPerBatch)
		a.record("other")
		want(contendedRunsPerProposal)
		a.record("")
		want(contendedRunsPerProposal)
		time.Sleep(contentionWindow)
		a.record("")
		want(maxRunsPerBatch)
	})
}
