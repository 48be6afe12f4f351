package httpapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testenv"
)

// newLowMemoryTestAPI returns an API with small memory pools. The test fails if any pool still has
// memory reserved when the test ends.
func newLowMemoryTestAPI(t *testing.T) (*testAPI, *MemoryBudget) {
	r := &MemoryBudget{RequestBodies: memory.NewPool("request_bodies", 4<<20), Responses: memory.NewPool("responses", 8<<20), Streams: memory.NewPool("streams", 4*rest.WaitingRequestMemoryBytes)}
	full := false
	r.NodeMemoryExhausted = func() bool { return full }
	a := newTestAPI(t, func(c *Config) { c.MemoryBudget = *r })
	t.Cleanup(func() {
		if n := r.RequestBodies.UsedBytes() + r.Responses.UsedBytes() + r.Streams.UsedBytes(); n != 0 {
			t.Errorf("%d bytes were not released", n)
		}
	})
	return a, r
}

const largeBodyPrefix = `{"type":"echo","payload":"`

func largeSubmissionBody() string {
	return largeBodyPrefix + strings.Repeat("x", job.MaxPayloadBytes-2) + `"}`
}

func TestBodyMemoryLimit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, r := newLowMemoryTestAPI(t)
		a.post("/v1/jobs", largeSubmissionBody()).wantStatus(201)
		r.RequestBodies.AcquireOrReject(3 << 20)
		response := a.post("/v1/jobs", largeSubmissionBody())
		response.wantProblem(429, "memory_full")
		if response.header.Get("Retry-After") == "" {
			t.Error("the Retry-After header is missing")
		}
		a.post("/v1/jobs/batch", "["+largeSubmissionBody()+"]").wantProblem(429, "memory_full")
		a.post("/v1/jobs", `{"type":"echo"}`).wantStatus(201) // small bodies are still accepted
		r.RequestBodies.Release(3 << 20)
		a.post("/v1/jobs/batch", "["+largeSubmissionBody()+"]").wantStatus(200)
	})
}

func TestExhaustedMemoryRejectsRequests(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newTestAPI(t, func(c *Config) { c.MemoryBudget.NodeMemoryExhausted = func() bool { return true } })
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
		if count != 5 || r.Responses.UsedBytes() != 0 {
			t.Errorf("got %d jobs and %d bytes still reserved, want 5 and 0", count, r.Responses.UsedBytes())
		}
	})
}

func TestStreamMemoryLimit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, r := newLowMemoryTestAPI(t)
		id := a.submitJob()
		r.Streams.AcquireOrReject(4 * rest.WaitingRequestMemoryBytes)
		a.get("/v1/jobs/"+id.String()+"?wait=10s").wantProblem(503, "too_many_streams")
		a.sendRequest(http.MethodGet, "/v1/events", "", "Accept", rest.MediaSSE).wantProblem(503, "too_many_streams")
		a.sendRequest(http.MethodGet, "/v1/jobs/"+id.String()+"/logs", "", "Accept", rest.MediaSSE).wantProblem(503, "too_many_streams")
		a.sendRequest(http.MethodGet, "/v1/jobs/"+id.String()+"/events", "", "Accept", rest.MediaSSE).wantProblem(503, "too_many_streams")
		r.Streams.Release(4 * rest.WaitingRequestMemoryBytes)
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
	responsePool := memory.NewPool("responses", 8<<20)
	a := newTestAPIWithMachine(t, fsm.Config{MaxJobCacheBytes: 1 << 20, MaxDirtyBytes: 1 << 20, MaxEventRingBytes: 1 << 20}, func(c *Config) { c.MemoryBudget.Responses = responsePool })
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
		return int64(m.HeapAlloc) //nolint:gosec // the heap is far smaller than MaxInt64
	}
	before := live()
	responsePool.AcquireOrReject(8 << 20)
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
	responsePool.Release(8 << 20)
}

func TestHTTP2RequestsAreLimitedByMemory(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		pool := memory.NewPool("http2_requests", 100<<10)
		a := newTestAPI(t, func(c *Config) { c.MemoryBudget.HTTP2Requests = pool })
		status := func(protoMajor, headerBytes int) int {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/v1/queues", nil)
			r.ProtoMajor = protoMajor
			r.Header.Set("Cookie", strings.Repeat("x", headerBytes))
			w := httptest.NewRecorder()
			a.ServeHTTP(w, r)
			return w.Code
		}
		pool.AcquireOrReject(40 << 10)
		if small, large, http1 := status(2, 1), status(2, 30<<10), status(1, 30<<10); small != 200 || large != 429 || http1 != 200 {
			t.Errorf("got status %d for small headers, %d for large ones and %d for large ones over HTTP/1; want 200, 429 and 200", small, large, http1)
		}
		if pool.UsedBytes() != 40<<10 {
			t.Errorf("%d bytes are in use after the requests", pool.UsedBytes())
		}
	})
}

func TestUnpagedListsReserveMemory(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, r := newLowMemoryTestAPI(t)
		r.Responses.AcquireOrReject(8 << 20)
		defer r.Responses.Release(8 << 20)
		for _, path := range []string{"/v1/queues", "/v1/limits", "/v1/operations", "/v1/namespaces", "/v1/overview", "/v1/workflows/w/versions"} {
			a.get(path).wantProblem(429, "memory_full")
		}
		a.get("/healthz").wantStatus(200)
		a.get("/v1/jobs/" + a.submitJob().String()).wantStatus(200)
	})
}
