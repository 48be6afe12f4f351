package runs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workflow"
)

// inOwnProcessElseRerun reports whether the test is running alone in its process, as heap
// measurements require. If not, it reruns the test in a new process and returns false.
func inOwnProcessElseRerun(t *testing.T) bool {
	t.Helper()
	const variable = "RUNS_HEAP_TEST"
	if os.Getenv(variable) != "" {
		return true
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), variable+"=1")
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
	return false
}

func liveHeapBytes() int {
	runtime.GC()
	runtime.GC() // empties sync.Pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestWaitsRetainBoundedHeap(t *testing.T) {
	testenv.SkipIfShort(t)
	if !inOwnProcessElseRerun(t) {
		return
	}
	const step = `{wait: {event: {type: queue.paused, if: "${{ size(input.x) > 0 && event.subject.name == 'last' }}"}}}`
	input := `{"x":[` + strings.Repeat(`{"a":1},`, 1999) + `{"a":1}]}` // about 700 KB when decoded
	for _, c := range []struct {
		steps       string
		runs, limit int
	}{
		{`{foreach: "${{ range(100) }}", limit: 100, steps: [` + step + `]}`, 1, 8 << 20},
		{step, 100, defaultCacheBytes + 8<<20},
	} {
		runTestOnce(t, "{workflow: w, input: {x: {type: array}}, steps: ["+c.steps+"]}", false, func(h *harness) {
			var ids []job.ID
			for range c.runs {
				ids = append(ids, h.startRun(input))
			}
			synctest.Wait()
			before := liveHeapBytes()
			h.MustApply(&command.PauseQueue{Queue: "q", Paused: true})
			synctest.Wait()
			grown := liveHeapBytes() - before
			t.Logf("%d runs: the heap grew by %d bytes", c.runs, grown)
			if grown > c.limit {
				t.Errorf("the heap grew by %d bytes, want at most %d", grown, c.limit)
			}
			h.MustApply(&command.PauseQueue{Queue: "last", Paused: true})
			for _, id := range ids {
				h.wantWaitOutcome(id, job.RunCompleted, "")
			}
		})
	}
}

func TestSizeEstimatesCoverHeap(t *testing.T) {
	testenv.SkipIfShort(t)
	if !inOwnProcessElseRerun(t) {
		return
	}
	for _, step := range []string{
		`{delay: %ds}`,
		`{job: t, with: {a: "${{ run.id + %d }}"}}`,
		`{job: t, if: "${{ [%d]` + strings.Repeat(".map(a,a+1)", 5) + `.size() > 0 }}"}`,
		`{job: t, with: "%d` + strings.Repeat("a", 500) + `"}`,
	} {
		source := "workflow: w\nsteps:\n"
		for i := range 100 {
			source += "- " + fmt.Sprintf(step, i+1) + "\n"
		}
		parse := func() *workflow.Definition {
			d, problems := workflow.Parse([]byte(source), workflow.ParseOptions{})
			if d == nil {
				t.Fatal(problems)
			}
			return d
		}
		parse() // initializes globals
		before := liveHeapBytes()
		d := parse()
		grown := liveHeapBytes() - before
		t.Logf("%.40s: %d bytes, estimated %d", step, grown, d.EstimatedHeapBytes())
		if grown > d.EstimatedHeapBytes() {
			t.Error("EstimatedHeapBytes is less than the measured heap growth")
		}
	}
}

func TestDefinitionCacheCountsBytes(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{delay: 1s}]}", false, func(h *harness) {
		const limit = 200 << 10
		defs := NewDefinitionCache(h.Machine, workflow.ParseOptions{}, limit)
		for i := range 20 {
			name := fmt.Sprint("w", i)
			h.setWorkflow(name, "steps: [{job: t, with: "+strings.Repeat("a", 10_000)+"}]")
			if _, err := defs.Get(h.t.Context(), model.KeyOf("", name), 1); err != nil {
				h.t.Fatal(err)
			}
		}
		if n := defs.cache.Bytes(); n > limit || n < limit/2 {
			h.t.Errorf("%d bytes are cached, want nearly %d", n, limit)
		}
		for i := range 20 {
			h.MustApply(&command.DeleteWorkflow{Name: fmt.Sprint("w", i)})
		}
		if defs.Prune(); defs.cache.Bytes() != 0 {
			h.t.Errorf("deleted workflows use %d bytes, want 0", defs.cache.Bytes())
		}
	})
}

func TestStepPayloadsInFlightAreLimited(t *testing.T) {
	large := `{"n":1,"text":"` + strings.Repeat("a", BytesPerCall) + `"}`
	runTestInBothModes(t, requestLoop(requestSteps["call"]), func(h *harness) {
		server := h.restartWithSlowServer(2)
		first, second := h.startRun(large), h.startRun(large)
		h.wantStateSoon(second, job.RunRunning)
		h.wantRequests(server, 1)
		close(server.reply)
		h.wantStateSoon(first, job.RunCompleted)
		h.wantStateSoon(second, job.RunCompleted)
		h.wantNoActions()
	})
}

func TestNotifyRequestsInFlightAreLimited(t *testing.T) {
	runTestInBothModes(t, requestLoop(requestSteps["notify"]), func(h *harness) {
		server := h.restartWithSlowServer(100, func(c *Config) { c.MaxNotifyRequests = 1 })
		id := h.startRun(`{"n":5,"text":"slow"}`)
		h.wantStateSoon(id, job.RunRunning)
		if n := server.requests.Load(); n != 1 {
			h.t.Errorf("%d requests are in flight, want 1", n)
		}
		close(server.reply)
		h.wantStateSoon(id, job.RunCompleted)
	})
}

func TestNumberOfStepsInFlightIsLimited(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, steps: [{call: t}]}", func(h *harness) {
		reply := make(chan struct{})
		h.stopTerm()
		var calls atomic.Int32
		h.configure = func(c *Config) {
			c.MaxCalls = 1
			c.CallAgent = func(context.Context, string, *workflow.Call) (job.JSON, *job.RunError) {
				calls.Add(1)
				<-reply
				return nil, nil
			}
		}
		h.startTerm()
		synctest.Wait()
		var ids []job.ID
		for range 40 {
			ids = append(ids, h.startRun("{}"))
			synctest.Wait()
		}
		if calls.Load() != 1 {
			h.t.Errorf("%d calls are in flight, want 1", calls.Load())
		}
		close(reply)
		for _, id := range ids {
			h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
		}
		h.executeJobsAndWantOutcome(h.startRun("{}"), job.RunCompleted, "")
	})
}

func TestListCacheIsLimitedAndReleased(t *testing.T) {
	const source = `{workflow: w, steps: [{job: t, foreach: "${{ range(2000) }}", limit: 1}]}`
	runTestOnce(t, source, false, func(h *harness) {
		const limit = 40 << 10
		h.stopTerm()
		h.configure = func(c *Config) { c.LoopListCacheBytes = limit }
		h.startTerm()
		var ids []job.ID
		for range 5 {
			ids = append(ids, h.startRun("{}"))
		}
		h.executePendingJobs()
		synctest.Wait()
		lists := h.service.activeTerm.Load().loopLists
		if lists.Bytes() == 0 || lists.Bytes() > limit {
			h.t.Errorf("%d bytes are cached, want 1 to %d", lists.Bytes(), limit)
		}
		for _, id := range ids {
			h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunCancel}})
		}
		h.executeAllJobs()
		synctest.Wait()
		if lists.Bytes() != 0 {
			h.t.Errorf("finished runs use %d bytes, want 0", lists.Bytes())
		}
	})
}
