package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fakeNode handles submissions inside a synctest bubble, so that timings are exact.
type fakeNode struct {
	// respond returns the response to the nth request, starting at 1, and the delay before it is
	// sent.
	respond func(n int) (status int, head, body string, after time.Duration)

	mu       sync.Mutex
	requests []receivedRequest
}

type receivedRequest struct {
	receivedAt time.Duration
	path       string
	requestID  string
	jobCount   int
}

const createdJobJSON = `{"id":1}`

// runLoadAgainstFake generates load against the fake node and returns the benchmark. The
// benchmark's clock is zero when the load starts.
func (f *fakeNode) runLoadAgainstFake(t *testing.T, ctx context.Context, cfg Config) (*benchmark, error) {
	t.Helper()
	cfg.Addrs = []string{"http://node"}
	b, err := newBenchmark(cfg)
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	b.sampler = newMetricsSampler(nil, "")
	b.sleep = time.Sleep
	b.dial = func(context.Context, targetNode) (net.Conn, error) {
		clientConn, serverConn := net.Pipe()
		serving.Go(func() { f.serve(serverConn, b.elapsed) })
		return clientConn, nil
	}
	err = b.generateLoad(ctx)
	serving.Wait()
	return b, err
}

func (f *fakeNode) serve(c net.Conn, now func() time.Duration) {
	defer c.Close()
	r := bufio.NewReader(c)
	for {
		req, err := http.ReadRequest(r)
		if err != nil {
			return
		}
		body, err := io.ReadAll(req.Body)
		if err != nil {
			return
		}
		f.mu.Lock()
		f.requests = append(f.requests, receivedRequest{now(), req.URL.Path, req.Header.Get("Orrery-Request-Id"), strings.Count(string(body), JobType)})
		n := len(f.requests)
		f.mu.Unlock()
		status, head, text, after := http.StatusCreated, "", createdJobJSON, time.Duration(0)
		if f.respond != nil {
			status, head, text, after = f.respond(n)
		}
		time.Sleep(after)
		if status == 0 {
			return // close the connection without responding
		}
		if _, err := fmt.Fprintf(c, "HTTP/1.1 %d x\r\n%sContent-Length: %d\r\n\r\n%s", status, head, len(text), text); err != nil {
			return
		}
	}
}

// newStallOnceResponder returns a function for fakeNode.respond. It delays the response to the nth
// request by d, and every other response by 1 ms.
func newStallOnceResponder(nth int, d time.Duration) func(int) (int, string, string, time.Duration) {
	return func(n int) (int, string, string, time.Duration) {
		if n == nth {
			return http.StatusCreated, "", createdJobJSON, d
		}
		return http.StatusCreated, "", createdJobJSON, time.Millisecond
	}
}

// TestOpenLoop stalls the only connection for half of the measured interval. An open loop must
// record the delay of every request that was due during the stall. A closed loop records only one
// slow request, as TestClosedLoop shows.
func TestOpenLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeNode{respond: newStallOnceResponder(200, time.Second)}
		b, err := f.runLoadAgainstFake(t, t.Context(), Config{Mode: ModeSubmit, Connections: 1, OpenLoopJobsPerSecond: 200, Duration: 2 * time.Second, Warmup: -1})
		if err != nil {
			t.Fatal(err)
		}
		// The first 199 requests take 1 ms each. The 200th request is due at 995 ms and stalls
		// until 1995 ms, which delays the 200 requests after it. The measured interval ends 5 ms
		// later, so most of the delayed requests are never sent. The latencies must still cover all
		// 400 requests.
		l := b.ackLatency.summary()
		if l.Count != 400 || l.P50Millis != millisOf(time.Millisecond) && l.P50Millis < 1 || !approxEqual(l.MaxMillis, 1000) {
			t.Errorf("latencies %+v", l)
		}
		if !approxEqual(l.P90Millis, 800) || !approxEqual(l.P99Millis, 980) {
			t.Errorf("P90 is %.1f ms, want about 800; P99 is %.1f, want about 980", l.P90Millis, l.P99Millis)
		}
		sent := int64(len(f.requests))
		if late := b.counters.lateRequests.Load(); late < 190 || late > 200 {
			t.Errorf("got %d late requests, want 190 to 200", late)
		}
		if unsent := b.counters.unsentRequests.Load(); sent+unsent != 400 || b.counters.ackedJobs.Load() != sent {
			t.Errorf("got %d sent, %d unsent and %d acknowledged; want 400 in total, with every sent job acknowledged", sent, unsent, b.counters.ackedJobs.Load())
		}
	})
}

func TestClosedLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeNode{respond: newStallOnceResponder(200, time.Second)}
		b, err := f.runLoadAgainstFake(t, t.Context(), Config{Mode: ModeSubmit, Connections: 1, Duration: 2 * time.Second, Warmup: -1})
		if err != nil {
			t.Fatal(err)
		}
		l := b.ackLatency.summary()
		if !approxEqual(l.P99Millis, 1) || !approxEqual(l.MaxMillis, 1000) {
			t.Errorf("latencies %+v", l)
		}
		if n := int64(len(f.requests)); b.counters.ackedJobs.Load() != n || l.Count != n || n < 1000 {
			t.Errorf("got %d requests, %d acknowledged jobs and %d latencies; want equal counts of at least 1000", n, b.counters.ackedJobs.Load(), l.Count)
		}
	})
}

// TestPacerDoesNotDrift checks that the requests of an open loop arrive exactly on schedule.
func TestPacerDoesNotDrift(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeNode{respond: newStallOnceResponder(0, 0)}
		_, err := f.runLoadAgainstFake(t, t.Context(), Config{Mode: ModeSubmit, Connections: 4, OpenLoopJobsPerSecond: 300, BatchSize: 3, Duration: time.Second, Warmup: time.Second})
		if err == nil || !strings.Contains(err.Error(), "returned results for") {
			t.Fatalf("got error %v, want an error about the invalid batch response", err)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		f := &fakeNode{respond: func(int) (int, string, string, time.Duration) {
			return http.StatusOK, "", `{"items":[],"accepted":2,"rejected":1}`, time.Millisecond
		}}
		b, err := f.runLoadAgainstFake(t, t.Context(), Config{Mode: ModeSubmit, Connections: 4, OpenLoopJobsPerSecond: 300, BatchSize: 3, Duration: time.Second, Warmup: time.Second})
		if err != nil {
			t.Fatal(err)
		}
		for i, request := range f.requests {
			if want := time.Duration(i) * 10 * time.Millisecond; request.receivedAt != want || request.jobCount != 3 || request.path != "/v1/jobs/batch" {
				t.Fatalf("request %d with %d jobs arrived at %s after %s, want a batch of 3 after %s", i, request.jobCount, request.path, request.receivedAt, want)
			}
		}
		c := b.counters
		if len(f.requests) != 200 || c.ackedJobs.Load() != 400 || c.measuredAckedJobs.Load() != 200 || c.rejectedJobs.Load() != 200 || b.ackLatency.summary().Count != 100 {
			t.Errorf("got %d requests, %d acknowledged jobs, %d after the warm-up, %d rejected and %d latencies; "+
				"want 200, 400, 200, 200 and 100",
				len(f.requests), c.ackedJobs.Load(), c.measuredAckedJobs.Load(), c.rejectedJobs.Load(), b.ackLatency.summary().Count)
		}
	})
}

// TestRetries makes the first request fail in various ways, and checks the error counts and the
// timing of the retry.
func TestRetries(t *testing.T) {
	const problem = `{"code":"overloaded","detail":"slower"}`
	for _, tt := range []struct {
		name   string
		status int
		head   string
		// kind is the expected error kind. The from and to fields are the earliest and latest times
		// at which the retry may arrive.
		kind     string
		from, to time.Duration
	}{
		{"429 with Retry-After", 429, "Retry-After: 2\r\n", "429 overloaded", 2 * time.Second, 3 * time.Second},
		{"429 without Retry-After", 429, "", "429 overloaded", 100 * time.Millisecond, 150 * time.Millisecond},
		{"no leader", 503, "", "503 overloaded", retryDelay, retryDelay},
		{"an unknown outcome", 504, "", "504 overloaded", retryDelay, retryDelay},
		{"a lost connection", 0, "", "connection lost", retryDelay, retryDelay},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fakeNode{respond: func(n int) (int, string, string, time.Duration) {
					if n == 1 {
						return tt.status, tt.head, problem, 0
					}
					return http.StatusCreated, "", createdJobJSON, 0
				}}
				b, err := f.runLoadAgainstFake(t, t.Context(), Config{Mode: ModeSubmit, Connections: 1, TotalJobs: 1})
				if err != nil || len(f.requests) != 2 {
					t.Fatalf("got %d requests and error %v, want 2 requests and no error", len(f.requests), err)
				}
				if f.requests[0].requestID != f.requests[1].requestID || f.requests[0].requestID == "" {
					t.Errorf("got request IDs %q and %q, want the same non-empty ID", f.requests[0].requestID, f.requests[1].requestID)
				}
				if at := f.requests[1].receivedAt; at < tt.from || at > tt.to {
					t.Errorf("the retry arrived after %s, outside the expected range", at)
				}
				kinds, total := b.counters.errorCounts()
				if total != 1 || kinds[tt.kind].Count != 1 || (b.counters.throttledRequests.Load() == 1) != (tt.status == 429) {
					t.Errorf("got error counts %v, want one error of the expected kind", kinds)
				}
				if l := b.ackLatency.summary(); l.Count != 1 || !approxEqual(l.MaxMillis, millisOf(f.requests[1].receivedAt)) {
					t.Errorf("got latency %+v, want it measured from the first try", l)
				}
			})
		})
	}
}

// TestUnansweredJobsCountAsUnknown makes every attempt to submit a job fail. The job must be
// counted as unknown if the cluster may have recorded it, and as rejected otherwise.
func TestUnansweredJobsCountAsUnknown(t *testing.T) {
	for _, tt := range []struct {
		status           int
		unknown, refused int64
	}{{0, 1, 0}, {504, 1, 0}, {503, 0, 1}, {429, 0, 1}} {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeNode{respond: func(int) (int, string, string, time.Duration) { return tt.status, "", "{}", 0 }}
			b, err := f.runLoadAgainstFake(t, t.Context(), Config{Mode: ModeSubmit, Connections: 1, TotalJobs: 1})
			c := b.counters
			if err != nil || c.ackedJobs.Load() != 0 || c.unknownOutcomeJobs.Load() != tt.unknown || c.rejectedJobs.Load() != tt.refused {
				t.Errorf("status %d: unexpected counts: %d unknown, %d rejected, %d acknowledged (error %v)", tt.status, c.unknownOutcomeJobs.Load(), c.rejectedJobs.Load(), c.ackedJobs.Load(), err)
			}
			if last := f.requests[len(f.requests)-1].receivedAt; last > maxRetryDuration || last < maxRetryDuration/2 {
				t.Errorf("status %d: the last try arrived after %s, want it in the second half of maxRetryDuration", tt.status, last)
			}
		})
	}
}

func TestRejectedJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeNode{respond: func(int) (int, string, string, time.Duration) {
			return http.StatusUnauthorized, "", `{"detail":"no token"}`, 0
		}}
		_, err := f.runLoadAgainstFake(t, t.Context(), Config{Mode: ModeSubmit, Connections: 3, Duration: time.Hour})
		if !errors.Is(err, errPermanentlyRejected) || !strings.Contains(err.Error(), "no token") {
			t.Errorf("got error %v, want errPermanentlyRejected with the node's message", err)
		}
	})
}

// TestLoadStopsOnCancel cancels load generation while workers are blocked on the pacer, on a
// Retry-After delay or on the in-flight limiter. Requests that were already sent must still
// complete.
func TestLoadStopsOnCancel(t *testing.T) {
	cause := errors.New("Ctrl-C")
	slow := func(int) (int, string, string, time.Duration) {
		return http.StatusCreated, "", createdJobJSON, 500 * time.Millisecond
	}
	for _, tt := range []struct {
		name   string
		cfg    Config
		answer func(int) (int, string, string, time.Duration)
		acked  int64
	}{
		{"slow open loop", Config{Mode: ModeSubmit, Connections: 2, OpenLoopJobsPerSecond: 0.001, Duration: time.Hour}, slow, 1},
		{"a closed loop", Config{Mode: ModeSubmit, Connections: 2, Duration: time.Hour}, slow, 20},
		{"an overloaded node", Config{Mode: ModeSubmit, Connections: 2, Duration: time.Hour}, func(int) (int, string, string, time.Duration) {
			return 429, "Retry-After: 60\r\n", "", 0
		}, 0},
		{"in-flight limit reached", Config{Mode: ModeEndToEnd, Connections: 2, BatchSize: 1, MaxJobsInFlight: 5, Duration: time.Hour}, slow, 5},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancelCause(t.Context())
				time.AfterFunc(4750*time.Millisecond, func() { cancel(cause) })
				f := &fakeNode{respond: tt.answer}
				b, err := f.runLoadAgainstFake(t, ctx, tt.cfg)
				if !errors.Is(err, cause) {
					t.Errorf("got error %v, want the context's cause", err)
				}
				if b.elapsed() > 6*time.Second || b.counters.ackedJobs.Load() != tt.acked {
					t.Errorf("stopped after %s with %d acknowledged jobs, want at most 6s and %d jobs", b.elapsed(), b.counters.ackedJobs.Load(), tt.acked)
				}
			})
		})
	}
}

// TestInflightLimiter checks that acquire blocks until enough capacity is released or the limiter
// is closed.
func TestInflightLimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newInflightLimiter(3)
		if !l.acquire(2) {
			t.Fatal("acquire failed on an empty limiter")
		}
		in := make(chan bool, 1)
		go func() { in <- l.acquire(2) }()
		synctest.Wait()
		if len(in) != 0 {
			t.Fatal("acquired 4 jobs with a limit of 3")
		}
		l.release(1)
		if !<-in {
			t.Fatal("acquire failed after capacity was released")
		}
		go func() { in <- l.acquire(3) }()
		ctx, cancel := context.WithCancel(t.Context())
		defer l.closeWhenDone(ctx)()
		cancel()
		if <-in {
			t.Error("acquire succeeded after the limiter was closed")
		}
	})
}

func millisOf(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// approxEqual reports whether a measurement is close to its expected value. The tolerance is 2% or
// 3 ms, whichever is larger, which also covers the histogram's rounding.
func approxEqual(got, want float64) bool {
	d := got - want
	return d <= max(want*0.02, 3) && -d <= max(want*0.02, 3)
}
