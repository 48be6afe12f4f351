package runs

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workflow"
)

// requestSteps holds a call step and a notify step. %q is replaced by the payload.
var requestSteps = map[string]string{
	"call":   `{id: send, call: t, with: %q}`,
	"notify": `{id: send, notify: {url: "http://example.com", body: %q}}`,
}

// slowServer answers call and notify steps. It answers the payload "fast" immediately, and any
// other payload once the reply channel is closed.
type slowServer struct {
	reply           chan struct{}
	requests, bytes atomic.Int64
	lastPayload     atomic.Value
}

// restartWithSlowServer starts a new term with the given number of action slots.
func (h *harness) restartWithSlowServer(slots int, options ...func(*Config)) *slowServer {
	s := &slowServer{reply: make(chan struct{})}
	serve := func(ctx context.Context, payload job.JSON) (job.JSON, *job.RunError) {
		s.requests.Add(1)
		s.bytes.Add(int64(len(payload)))
		if string(payload) != `"fast"` {
			select {
			case <-s.reply:
			case <-ctx.Done():
			}
		}
		s.lastPayload.Store(string(payload))
		return nil, nil
	}
	h.stopTerm()
	h.configure = func(c *Config) {
		c.MaxCalls, c.MaxNotifyRequests = slots, slots
		for _, option := range options {
			option(c)
		}
		c.CallAgent = func(ctx context.Context, _ string, c *workflow.Call) (job.JSON, *job.RunError) {
			return serve(ctx, c.Payload)
		}
		c.SendNotification = func(ctx context.Context, n *workflow.NotifyRequest) (job.JSON, *job.RunError) {
			return serve(ctx, n.Body)
		}
	}
	h.startTerm()
	synctest.Wait()
	return s
}

// wantStateSoon checks the state of a run after enough time for throttled loops to advance.
func (h *harness) wantStateSoon(id job.ID, want job.RunState) {
	h.t.Helper()
	time.Sleep(10 * time.Second)
	synctest.Wait()
	if r := h.getRun(id); r.State != want {
		h.t.Errorf("run %d is %s with error %+v, want %s", id, r.State, r.Error, want)
	}
}

// wantNoActions checks that the leader has released every action and its resources.
func (h *harness) wantNoActions() {
	h.t.Helper()
	s := h.service.activeTerm.Load().actions
	s.mu.Lock()
	defer s.mu.Unlock()
	for kind, q := range s.queues {
		if q.used != 0 || len(s.byRun)+len(s.parked)+len(s.results)+len(q.usedByChain)+len(q.waiting)+len(q.rotation) > 0 {
			h.t.Errorf("kind %d: the queue is %+v, with %d runs; want none", kind, q, len(s.byRun))
		}
	}
}

// requestLoop returns a workflow that sends input.text in each of input.n concurrent iterations.
func requestLoop(step string) string {
	return `{workflow: w, input: {n: {type: integer}, text: {type: string}}, steps: [{foreach: "${{ range(input.n) }}", limit: 1000, steps: [` +
		fmt.Sprintf(step, "${{ input.text }}") + `]}]}`
}

func TestWaitingActionsRetainNoPayloads(t *testing.T) {
	testenv.SkipIfShort(t)
	if !inOwnProcessElseRerun(t) {
		return
	}
	const steps, payloadBytes, limit = 300, 200 << 10, 30 << 20
	for kind, step := range requestSteps {
		runTestOnce(t, requestLoop(step), false, func(h *harness) {
			server := h.restartWithSlowServer(1000)
			before := liveHeapBytes()
			id := h.startRun(fmt.Sprintf(`{"n":%d,"text":%q}`, steps, strings.Repeat("a", payloadBytes-2)))
			h.wantStateSoon(id, job.RunRunning)
			if grown := liveHeapBytes() - before; grown > limit {
				h.t.Errorf("%s: the heap grew by %d bytes, want at most %d", kind, grown, limit)
			}
			close(server.reply)
			h.wantStateSoon(id, job.RunCompleted)
			if n, size := server.requests.Load(), server.bytes.Load(); n != steps || size != steps*payloadBytes {
				h.t.Errorf("%s: sent %d requests with %d bytes, want %d with %d", kind, n, size, steps, steps*payloadBytes)
			}
		})
	}
}

func TestSlowActionsLeaveSlotsForOthers(t *testing.T) {
	for kind, step := range requestSteps {
		t.Run(kind, func(t *testing.T) {
			runTestInBothModes(t, requestLoop(step), func(h *harness) {
				server := h.restartWithSlowServer(16)
				slow := []job.ID{h.startRun(`{"n":40,"text":"slow"}`)}
				h.wantStateSoon(slow[0], job.RunRunning)
				h.wantStateSoon(h.startRun(`{"n":20,"text":"fast"}`), job.RunCompleted)

				for range 10 {
					slow = append(slow, h.startRun(`{"n":1,"text":"slow"}`))
				}
				h.wantStateSoon(slow[10], job.RunRunning)
				h.MustApply(&command.SetNamespace{Name: "other"})
				h.proposeIn("other", &command.SetWorkflow{Name: "w", Source: []byte(requestLoop(step))})
				spec, err := h.definitions.NewRunSpec(h.t.Context(), "other", "w", 0, job.JSON(`{"n":20,"text":"fast"}`))
				if err != nil {
					h.t.Fatal(err)
				}
				h.wantStateSoon(h.proposeIn("other", &command.StartRun{Spec: *spec}).Job, job.RunCompleted)

				close(server.reply)
				for _, id := range slow {
					h.wantStateSoon(id, job.RunCompleted)
				}
			})
		})
	}
}

func (h *harness) proposeIn(namespace string, c command.Command) command.Result {
	h.t.Helper()
	results, err := h.Propose(h.t.Context(), command.Item{Namespace: namespace, Command: c})
	if err != nil || results[0].Err != nil {
		h.t.Fatal(results, err)
	}
	return results[0]
}

func TestWaitingActionUsesTheStartTimeOfItsStep(t *testing.T) {
	source := "{workflow: w, steps: [" + fmt.Sprintf(requestSteps["call"], "${{ [now(), size(uuid())] }}") + "]}"
	runTestInBothModes(t, source, func(h *harness) {
		server := h.restartWithSlowServer(1)
		h.wantStateSoon(h.startRun("{}"), job.RunRunning)
		id := h.startRun("{}")
		h.wantStateSoon(id, job.RunRunning)
		close(server.reply)
		h.wantStateSoon(id, job.RunCompleted)
		got, _ := server.lastPayload.Load().(string)
		if want := h.getRun(id).Step("send").StartedAt.Time().UTC().Format("15:04:05"); !strings.Contains(got, want) || !strings.HasSuffix(got, ",36]") {
			h.t.Errorf("payload = %s, want the time %s and the length of a UUID", got, want)
		}
	})
}

func TestCancelledActionsAreNotSent(t *testing.T) {
	runTestInBothModes(t, requestLoop(requestSteps["call"]), func(h *harness) {
		server := h.restartWithSlowServer(1)
		blocker := h.startRun(`{"n":1,"text":"slow"}`)
		h.wantStateSoon(blocker, job.RunRunning)
		for range 5 {
			id := h.startRun(`{"n":10,"text":"slow"}`)
			h.wantStateSoon(id, job.RunRunning)
			h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunCancel}})
			h.wantStateSoon(id, job.RunCancelled)
		}
		close(server.reply)
		h.wantStateSoon(blocker, job.RunCompleted)
		if n := server.requests.Load(); n != 1 {
			h.t.Errorf("%d calls were sent, want 1", n)
		}
		h.wantNoActions()
	})
}

func TestNotifyHeadersAreLimited(t *testing.T) {
	const source = `{workflow: w, input: {a: {}}, steps: [{notify: {url: "http://example.com", headers: {A: "${{ input.a }}", B: "${{ input.a }}"}}}]}`
	runTestOnce(t, source, false, func(h *harness) {
		close(h.restartWithSlowServer(1).reply)
		h.executeJobsAndWantOutcome(h.startRun(`{"a":"`+strings.Repeat("a", 30<<10)+`"}`), job.RunCompleted, "")
		h.executeJobsAndWantOutcome(h.startRun(`{"a":"`+strings.Repeat("a", 33<<10)+`"}`), job.RunFailed, "64 KiB")
	})
}

// The first transition of the new leader stops at the second event, before it reaches the message
// that fails the call step.
func TestInheritedRequestIsNotSentAgain(t *testing.T) {
	const source = `{workflow: w, steps: [{parallel: {send: [{call: t}], race: [{mode: race, parallel: {
		a: [{id: a, wait: {event: {type: e.a}}}, {delay: 1h}], b: [{id: b, wait: {event: {type: e.b}}}, {delay: 1h}]}}]}}]}`
	runTestOnce(t, source, false, func(h *harness) {
		first := h.restartWithSlowServer(8)
		id := h.startRun(`{}`)
		h.wantStateSoon(id, job.RunRunning)
		h.wantRequests(first, 1)
		h.stopTerm()
		for _, step := range []string{"a", "b"} {
			h.proposeIn("", &command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunEvent, Step: step, Payload: job.JSON(`{}`)}})
		}
		second := h.restartWithSlowServer(8, func(c *Config) {
			c.Propose = func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
				time.Sleep(time.Second) // leave time to send a request between two transitions
				return h.Propose(ctx, items...)
			}
		})
		h.wantStateSoon(id, job.RunFailed)
		h.wantRequests(second, 0)
	})
}
