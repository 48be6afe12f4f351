package client_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// fakeSubmitTransport is an HTTP transport that responds to submissions without using the network.
// Each request blocks until responsesAllowed is closed.
type fakeSubmitTransport struct {
	t                *testing.T
	responsesAllowed chan struct{}
	requestCount     atomic.Int64
	lastJobID        atomic.Int64
	rejectBatches    bool // respond to every batch request with a 400
}

// RoundTrip implements http.RoundTripper.
func (b *fakeSubmitTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	b.requestCount.Add(1)
	body, err := io.ReadAll(cmp.Or[io.ReadCloser](r.Body, http.NoBody))
	if err != nil {
		return nil, err
	}
	select {
	case <-b.responsesAllowed:
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	switch {
	case r.URL.Path == "/v1/jobs" && strings.Contains(string(body), `"row`):
		row, _ := jobcodec.AppendJob(jobcodec.AppendListHeader(nil, 1), &job.Job{Spec: &job.Spec{Type: b.resultForSubmission(body, false).Job.Type}})
		preferred, _, _ := strings.Cut(r.Header.Get("Accept"), ",")
		w.Header().Set("Content-Type", preferred)
		_, _ = w.Write(row)
	case r.URL.Path == "/v1/jobs":
		item := b.resultForSubmission(body, false)
		w.WriteHeader(item.Status)
		if item.Problem != nil {
			_ = json.NewEncoder(w).Encode(item.Problem)
		} else {
			_ = json.NewEncoder(w).Encode(item.Job)
		}
	case r.Method == http.MethodGet:
		w.WriteHeader(http.StatusNotFound)
	case b.rejectBatches:
		w.WriteHeader(http.StatusBadRequest)
	default:
		var list []json.RawMessage
		if err := json.Unmarshal(body, &list); err != nil || r.Header.Get("Prefer") != "return=representation" {
			b.t.Errorf("got batch %s (decode error %v), want a JSON array with Prefer: return=representation", body, err)
		}
		var res api.BatchResult
		for _, raw := range list {
			res.Items = append(res.Items, b.resultForSubmission(raw, true))
		}
		var jobs []*job.Job
		for _, item := range res.Items {
			if j := item.Job; j != nil && strings.HasPrefix(j.Type, "row") {
				jobs = append(jobs, &job.Job{ID: j.ID, Spec: &job.Spec{Type: j.Type}, State: j.State})
			}
		}
		if len(jobs) > 0 {
			rows := jobcodec.AppendListHeader(nil, len(jobs))
			for _, j := range jobs {
				rows, _ = jobcodec.AppendJob(rows, j)
			}
			w.Header().Set("Content-Type", jobcodec.MediaType)
			_, _ = w.Write(rows)
		} else {
			_ = json.NewEncoder(w).Encode(&res)
		}
	}
	resp := w.Result()
	resp.Request = r
	return resp, nil
}

func (b *fakeSubmitTransport) resultForSubmission(raw []byte, shared bool) api.BatchItem {
	var s struct{ Type string }
	if err := json.Unmarshal(raw, &s); err != nil {
		b.t.Error(err)
	}
	switch {
	case strings.HasPrefix(s.Type, "bad"):
		return api.BatchItem{Status: 400, Problem: &api.Problem{Status: 400, Code: "bad", Detail: s.Type}}
	case strings.HasPrefix(s.Type, "busy") && shared:
		return api.BatchItem{Status: 429, Problem: &api.Problem{Status: 429, Code: "overloaded"}}
	case s.Type == "deleted" && shared:
		return api.BatchItem{Status: 201, ID: job.ID(b.lastJobID.Add(1))}
	}
	j := &job.Job{ID: job.ID(b.lastJobID.Add(1)), Spec: &job.Spec{Type: s.Type}, State: job.Pending}
	return api.BatchItem{Status: 201, ID: j.ID, Job: j}
}

// TestConcurrentSubmitsAreBatched makes 60 concurrent submissions. The first is sent alone, and the
// rest share the next request.
func TestConcurrentSubmitsAreBatched(t *testing.T) {
	const callers, shared = 60, 1
	for _, tt := range []struct {
		name, typ string
		whole     bool
		most      int64 // maximum number of requests
		refused   bool
	}{
		{"each caller gets its own job", "a", false, 1 + shared, false},
		{"response in the row format", "row", false, 1 + shared, false},
		{"each caller gets its own error", "bad", false, 1 + shared, true},
		{"jobs rejected with 429 are resubmitted", "busy", false, callers + shared, false},
		{"a rejected batch is resubmitted one job at a time", "a", true, callers + shared, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := &fakeSubmitTransport{t: t, responsesAllowed: make(chan struct{}), rejectBatches: tt.whole}
				c := n.newClient()
				var wg sync.WaitGroup
				for i := range callers {
					typ := fmt.Sprint(tt.typ, i)
					wg.Go(func() {
						j, err := c.Submit(t.Context(), api.Submission{Type: typ})
						e, _ := errors.AsType[*client.Error](err)
						if tt.refused && (e == nil || e.Detail != typ) || !tt.refused && (err != nil || j.Type != typ) {
							t.Errorf("Submit(%s) = %+v, %v; want the job or error for that type", typ, j, err)
						}
					})
				}
				synctest.Wait()
				close(n.responsesAllowed)
				wg.Wait()
				if got := n.requestCount.Load(); got > tt.most {
					t.Errorf("got %d requests, want at most %d", got, tt.most)
				}
			})
		})
	}
	t.Run("a slow request delays others only briefly and is cancelled with its callers", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := &fakeSubmitTransport{t: t, responsesAllowed: make(chan struct{})}
			c := n.newClient()
			for round := range int64(3) {
				for range 5 {
					go func() { _, _ = c.Submit(t.Context(), api.Submission{Type: "a"}) }()
				}
				<-time.After(10 * time.Millisecond)
				if got := n.requestCount.Load(); got != round+2 {
					t.Errorf("got %d requests in flight, want %d", got, round+2)
				}
			}
			// No assertion is needed: synctest fails the test if the request is still running after
			// all of its callers have been cancelled.
		})
	})
	t.Run("a cancelled caller does not affect the others", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := &fakeSubmitTransport{t: t, responsesAllowed: make(chan struct{})}
			c := n.newClient()
			cancelCtx, leave := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			for i := range callers {
				ctx, leaves := t.Context(), i%2 == 0
				if leaves {
					ctx = cancelCtx
				}
				wg.Go(func() {
					if _, err := c.Submit(ctx, api.Submission{Type: "a"}); (err != nil) != leaves {
						t.Errorf("cancelled = %t, but got error %v", leaves, err)
					}
				})
			}
			synctest.Wait()
			leave()
			synctest.Wait()
			close(n.responsesAllowed)
			wg.Wait()
		})
	})
}

func (b *fakeSubmitTransport) newClient() *client.Client {
	c, err := client.New(client.Config{HTTP: &http.Client{Transport: b}})
	if err != nil {
		b.t.Fatal(err)
	}
	return c
}

func TestStoredJobThatCannotBeReadIsNotReportedAsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &fakeSubmitTransport{t: t, responsesAllowed: make(chan struct{})}
		c := n.newClient()
		var wg sync.WaitGroup
		wg.Go(func() { _, _ = c.Submit(t.Context(), api.Submission{Type: "first"}) })
		synctest.Wait()
		for range 2 {
			wg.Go(func() {
				_, err := c.Submit(t.Context(), api.Submission{Type: "deleted"})
				if e, ok := errors.AsType[*client.Error](err); !ok || e.Kind() != job.Unknown || e.Job == 0 {
					t.Errorf("got %v, want an unknown outcome with the job's ID", err)
				}
			})
		}
		synctest.Wait()
		close(n.responsesAllowed)
		wg.Wait()
	})
}
