package featuretest

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// newLowMemoryTestAPI returns an API with a small semaphore. The test fails if any memory is still
// charged when the test ends.
func newLowMemoryTestAPI(t *testing.T) (*testAPI, *memory.Semaphore) {
	s := memory.NewSemaphore(8 << 20)
	a := newTestAPI(t, func(c *httpapi.Config) {
		c.MemoryBudget = httpapi.MemoryBudget{InFlight: s, MaxStreams: 1, MaxRequests: 1, MaxPageBuilders: 1}
	})
	t.Cleanup(func() {
		if n := s.Used(); n != 0 {
			t.Errorf("%d bytes were not released", n)
		}
	})
	return a, s
}

const largeBodyPrefix = `{"type":"echo","payload":"`

func largeSubmissionBody() string {
	return largeBodyPrefix + strings.Repeat("x", job.MaxPayloadBytes-2) + `"}`
}

func TestBodyMemoryLimit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, r := newLowMemoryTestAPI(t)
		a.post("/v1/jobs", largeSubmissionBody()).wantStatus(201)
		release := fill(r, memory.Input)
		response := a.post("/v1/jobs", largeSubmissionBody())
		response.wantProblem(429, "memory_full")
		if response.header.Get("Retry-After") == "" {
			t.Error("the Retry-After header is missing")
		}
		a.post("/v1/jobs/batch", "["+largeSubmissionBody()+"]").wantProblem(429, "memory_full")
		a.post("/v1/jobs", `{"type":"echo"}`).wantStatus(201) // small bodies are still accepted
		a.get("/v1/jobs").wantStatus(200)
		release()
		a.post("/v1/jobs/batch", "["+largeSubmissionBody()+"]").wantStatus(200)
	})
}

func TestExhaustedMemoryRejectsRequests(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newTestAPI(t, func(c *httpapi.Config) { c.MemoryBudget.HeapNearLimit = func() bool { return true } })
		id := a.submitJob()
		a.post("/v1/jobs", `{"type":"echo"}`).wantProblem(429, "memory_full")
		a.post("/v1/jobs/batch", `[{"type":"echo"}]`).wantProblem(429, "memory_full")
		a.put("/v1/schedules/s", nightlyScheduleJSON).wantProblem(429, "memory_full")
		a.get("/v1/jobs/" + id.String()).wantStatus(200)
		a.post("/v1/jobs/"+id.String()+"/cancel", "").wantStatus(200)
		a.post("/v1/operations", `{"action":"cancel","filter":{}}`).wantStatus(202)
		a.post("/v1/operations", `{"action":"delete","filter":{}}`).wantStatus(202)
		a.post("/v1/operations", `{"action":"retry","filter":{}}`).wantProblem(429, "memory_full")
	})
}

func TestResponseMemoryLimit(t *testing.T) {
	testenv.SkipIfShort(t)
	inVirtualTime(t, func(t *testing.T) {
		a, r := newLowMemoryTestAPI(t)
		for range 5 {
			a.post("/v1/jobs", largeSubmissionBody()).wantStatus(201)
		}
		path := "/v1/jobs?limit=500"
		count := 0
		for pages := 0; path != ""; pages++ {
			var list api.JobList
			a.get(path).wantStatus(200).decode(&list)
			if len(list.Jobs) > 1 || pages > 6 {
				t.Fatalf("page %d has %d jobs, want at most 7 pages of one job", pages, len(list.Jobs))
			}
			count += len(list.Jobs)
			path = ""
			if list.NextCursor != "" {
				path = "/v1/jobs?limit=500&cursor=" + list.NextCursor
			}
		}
		if count != 5 || r.Used() != 0 {
			t.Errorf("got %d jobs and %d bytes still reserved, want 5 and 0", count, r.Used())
		}
	})
}

func TestStreamLimit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, _ := newLowMemoryTestAPI(t)
		id := a.submitJob()
		go a.get("/v1/jobs/" + id.String() + "?wait=2s")
		time.Sleep(time.Second)
		a.get("/v1/jobs/"+id.String()+"?wait=10s").wantProblem(503, "too_many_streams")
		a.sendRequest(http.MethodGet, "/v1/events", "", "Accept", rest.MediaSSE).wantProblem(503, "too_many_streams")
		a.sendRequest(http.MethodGet, "/v1/jobs/"+id.String()+"/logs", "", "Accept", rest.MediaSSE).wantProblem(503, "too_many_streams")
		a.sendRequest(http.MethodGet, "/v1/jobs/"+id.String()+"/events", "", "Accept", rest.MediaSSE).wantProblem(503, "too_many_streams")
		time.Sleep(2 * time.Second)
		a.get("/v1/jobs/" + id.String() + "?wait=1ms").wantStatus(200)
	})
}

// TestWaitingRequestRetainsNoRow checks that a waiting request does not keep a large job in memory.
// It covers a request that waits for the job to finish, and one that waits for response memory.
func TestWaitingRequestRetainsNoRow(t *testing.T) {
	for _, c := range []struct{ name, query string }{{"waiting for the job", "?wait=1m"}, {"waiting for memory", ""}} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { checkWaiterRetainsNoRow(t, c.query) })
		})
	}
}

func checkWaiterRetainsNoRow(t *testing.T, query string) {
	const count = 12
	inFlight := memory.NewSemaphore(8 << 20)
	a := newTestAPIWithMachine(t, fsm.Config{MaxJobCacheBytes: 1 << 20, MaxDirtyBytes: 1 << 20, MaxEventRingBytes: 1 << 20}, func(c *httpapi.Config) { c.MemoryBudget.InFlight = inFlight })
	var ids []job.ID
	for range count {
		ids = append(ids, a.submitJob(func(s *model.Spec) { s.Payload = job.JSON(`"` + strings.Repeat("x", job.MaxPayloadBytes-2) + `"`) }))
	}
	if err := a.machine.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	live := func() int64 {
		synctest.Wait()
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := live()
	defer fill(inFlight, memory.Output)()
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	var responded atomic.Int64
	for _, id := range ids {
		all.Go(func() {
			r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/jobs/"+id.String()+query, http.NoBody)
			r.Host = "localhost"
			a.ServeHTTP(httptest.NewRecorder(), r)
			responded.Add(1)
		})
	}
	if held := live() - before; held > count<<20/4 || responded.Load() > 0 {
		t.Errorf("%d waiting requests hold %d MiB, and %d have returned; want little memory held and none returned", count, held>>20, responded.Load())
	}
	cancel()
	all.Wait()
}

// fill leaves no room in s for the given priority.
func fill(s *memory.Semaphore, p memory.Priority) (release func()) {
	c := s.NewCharge()
	c.Grow(p, s.Limit(p))
	return c.Release
}

func TestHTTP2RequestsAreLimited(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, _ := newLowMemoryTestAPI(t)
		status := func(protoMajor int, path string) int {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, nil)
			r.ProtoMajor = protoMajor
			w := httptest.NewRecorder()
			a.ServeHTTP(w, r)
			return w.Code
		}
		go status(2, "/v1/jobs/"+a.submitJob().String()+"?wait=2s")
		time.Sleep(time.Second)
		during, http1 := status(2, "/v1/queues"), status(1, "/v1/queues")
		time.Sleep(2 * time.Second)
		if after := status(2, "/v1/queues"); during != 429 || http1 != 200 || after != 200 {
			t.Errorf("got status %d at the limit, %d over HTTP/1 and %d afterward; want 429, 200 and 200", during, http1, after)
		}
	})
}

func TestListsAreChargedForTheirSize(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, r := newLowMemoryTestAPI(t)
		a.post("/v1/jobs", largeSubmissionBody()).wantStatus(201)
		defer fill(r, memory.Output)()
		a.get("/v1/jobs").wantProblem(429, "memory_full")
		a.get("/v1/queues").wantStatus(200)
	})
}

func TestListsTakeTurns(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, _ := newLowMemoryTestAPI(t)
		a.Internals().REST.NewExchange(nil, nil).StartPage()
		for _, path := range []string{"/v1/queues", "/v1/limits", "/v1/operations", "/v1/namespaces", "/v1/overview", "/v1/workflows/w/versions"} {
			a.get(path).wantProblem(429, "memory_full")
		}
		a.get("/healthz").wantStatus(200)
		a.get("/v1/jobs/" + a.submitJob().String()).wantStatus(200)
	})
}

func TestAuditExportIsAbortedWithoutMemory(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, inFlight := newLowMemoryTestAPI(t)
		for range 60 {
			a.post("/v1/queues/q/pause", "").wantStatus(200)
		}
		defer fill(inFlight, memory.Unread)()
		defer func() {
			if err, _ := recover().(error); !errors.Is(err, http.ErrAbortHandler) {
				t.Errorf("got %v, want an aborted response", err)
			}
		}()
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/v1/audit", nil)
		r.Header.Set("Accept", rest.MediaNDJSON)
		w := httptest.NewRecorder()
		a.ServeHTTP(w, r)
		t.Errorf("the export ended normally with status %d and %d bytes", w.Code, w.Body.Len())
	})
}
