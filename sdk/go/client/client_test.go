package client_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/sdk/go/client"
)

type recordedRequest struct {
	method, path string
	query        url.Values
	header       http.Header
	body         string
}

// fakeServer is an HTTP server that returns scripted responses and records its requests. It
// includes a client that is configured to use it.
type fakeServer struct {
	client *client.Client
	server *httptest.Server

	mu               sync.Mutex
	recordedRequests []recordedRequest
}

func (s *fakeServer) requests() []recordedRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.recordedRequests
}

// newFakeServer starts a server that handles the nth request with responses[n], counting from 0.
// When the handlers run out, it reuses the last one for all further requests.
func newFakeServer(t *testing.T, responses ...http.HandlerFunc) *fakeServer {
	t.Helper()
	s := &fakeServer{}
	s.server = nettest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		s.mu.Lock()
		n := len(s.recordedRequests)
		s.recordedRequests = append(s.recordedRequests, recordedRequest{r.Method, r.URL.EscapedPath(), r.URL.Query(), r.Header.Clone(), string(body)})
		s.mu.Unlock()
		responses[min(n, len(responses)-1)](w, r)
	}))
	var err error
	if s.client, err = client.New(client.Config{Addr: s.server.URL, HTTP: s.server.Client(), Token: "secret"}); err != nil {
		t.Fatal(err)
	}
	return s
}

func respondWith(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		kind := "application/json"
		if status >= 400 {
			kind = "application/problem+json"
		}
		w.Header().Set("Content-Type", kind)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

// dropConnection closes the connection without sending a response.
func dropConnection(w http.ResponseWriter, _ *http.Request) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err == nil {
		_ = conn.Close()
	}
}

func TestNew(t *testing.T) {
	tests := []struct {
		name string
		cfg  client.Config
		want string // space-separated addresses
		err  string // substring of the expected error
	}{
		{name: "default address", want: client.DefaultAddr},
		{name: "host and port", cfg: client.Config{Addr: "10.0.0.1:7700"}, want: "http://10.0.0.1:7700"},
		{name: "https with a prefix", cfg: client.Config{Addr: "https://example.org/orrery/"}, want: "https://example.org/orrery"},
		{name: "duplicate addresses", cfg: client.Config{Addr: "a:1", Addrs: []string{"http://a:1/", "b:2"}}, want: "http://a:1 http://b:2"},
		{name: "IPv6", cfg: client.Config{Addr: "[::1]:7700"}, want: "http://[::1]:7700"},
		{name: "wrong scheme", cfg: client.Config{Addr: "ftp://x"}, err: "must be http or https"},
		{name: "no host", cfg: client.Config{Addr: "http://"}, err: "invalid node address"},
		{name: "only a port", cfg: client.Config{Addr: ":7700"}, err: "invalid node address"},
		{name: "password", cfg: client.Config{Addr: "http://u:p@x"}, err: "username or password"},
		{name: "query", cfg: client.Config{Addr: "http://x?a=1"}, err: "query or fragment"},
		{name: "garbage", cfg: client.Config{Addr: "http://%zz"}, err: "invalid node address"},
		{name: "token with a newline", cfg: client.Config{Token: "a\nb"}, err: "only printable ASCII"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c, err := client.New(tt.cfg)
			if tt.err != "" {
				if err == nil || !strings.Contains(err.Error(), tt.err) {
					t.Fatalf("got error %v, want an error containing %q", err, tt.err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(c.Addrs(), " "); got != tt.want {
				t.Errorf("got addresses %q, want %q", got, tt.want)
			}
		})
	}
}

func TestQueue(t *testing.T) {
	s := newFakeServer(t, respondWith(200, `{"name":"a/b","counts":{"completed":3}}`), respondWith(200, `{"name":"c"}`))
	if q, err := s.client.Queues.Get(t.Context(), "a/b", true); err != nil || q.Name != "a/b" || q.Counts[job.Completed] != 3 {
		t.Fatalf("Queue() = %+v, %v; want queue a/b with 3 completed jobs", q, err)
	}
	if q, err := s.client.Queues.Get(t.Context(), "c", false); err != nil || q.Name != "c" {
		t.Fatalf("Queue() = %+v, %v; want queue c", q, err)
	}
	seen := s.requests()
	if seen[0].path != "/v1/queues/a%2Fb" || seen[0].query.Get("consistency") != "linearizable" || len(seen[1].query) != 0 {
		t.Errorf("requests %+v", seen)
	}
}

func TestQueuesAndDeadLetters(t *testing.T) {
	s := newFakeServer(t,
		respondWith(200, `{"queues":[{"name":"a/b","paused":true,"reason":"r","counts":{"pending":3,"failed":1}}]}`),
		respondWith(200, `{}`),
		respondWith(204, ``),
		respondWith(200, `{"groups":[{"type":"x","error_kind":"panic","message":"m","count":2}],"jobs":[{"id":3,"state":"failed"}]}`),
		respondWith(200, `{"matched":2,"changed":0}`),
		respondWith(200, `{"matched":2,"changed":2}`),
	)
	qs, err := s.client.Queues.List(t.Context())
	if err != nil || qs[0].Name != "a/b" || qs[0].Counts[job.Pending] != 3 {
		t.Fatalf("Queues() = %+v, %v; want queue a/b with 3 pending jobs", qs, err)
	}
	if err := s.client.Queues.Pause(t.Context(), "a/b", "deploy"); err != nil {
		t.Fatal(err)
	}
	if err := s.client.Queues.Delete(t.Context(), "a/b"); err != nil {
		t.Fatal(err)
	}
	d, err := s.client.DeadLetters.Summary(t.Context(), client.DeadLetterOptions{Filter: client.Filter{Types: []string{"x"}}, Limit: 5, Linearizable: true})
	if err != nil || d.Groups[0].Count != 2 || d.Jobs[0].State != job.Failed {
		t.Fatalf("DeadLetters() = %+v, %v; want a group of 2 and a failed job", d, err)
	}
	if a, err := s.client.DeadLetters.Purge(t.Context(), client.DeadLetterSelection{Filter: &client.Filter{}, DryRun: true}); err != nil || a.Matched != 2 {
		t.Fatalf("Purge() dry run = %+v, %v; want 2 matched", a, err)
	}
	if a, err := s.client.DeadLetters.Retry(t.Context(), client.DeadLetterSelection{IDs: []job.ID{3, 4}}); err != nil || a.Changed != 2 {
		t.Fatalf("DeadLetters.Retry() = %+v, %v; want 2 changed", a, err)
	}
	want := []string{
		"GET /v1/queues ", `POST /v1/queues/a%2Fb/pause {"reason":"deploy"}`, "DELETE /v1/queues/a%2Fb ", "GET /v1/dead-letters ",
		`POST /v1/dead-letters/purge {"filter":{}}`, `POST /v1/dead-letters/retry {"ids":[3,4]}`,
	}
	for i, c := range s.requests() {
		if got := c.method + " " + c.path + " " + c.body; got != want[i] {
			t.Errorf("request %d is %s, want %s", i, got, want[i])
		}
	}
	if got := s.requests()[3].query.Encode(); got != "consistency=linearizable&limit=5&type=x" {
		t.Errorf("got dead-letter query %s, want consistency=linearizable&limit=5&type=x", got)
	}
	if q := s.requests()[4].query["dry_run"]; len(q) != 1 || q[0] != "true" {
		t.Errorf("got dry_run=%v, want true", q)
	}
}

func TestAgents(t *testing.T) {
	s := newFakeServer(t,
		respondWith(200, `{"agents":[{"id":"a1","name":"n","slots":4,"status":"ready","load":{"assigned":2,"slots":4}},{"id":"a2","status":"lost"}]}`),
		respondWith(200, `{"id":"x/y","status":"draining"}`),
	)
	as, err := s.client.Agents.List(t.Context())
	if err != nil || as[0].Load.Assigned != 2 || as[1].Load != nil || as[1].Status != job.AgentLost {
		t.Errorf("Agents() = %+v, %v; want one agent with 2 jobs and one lost agent", as, err)
	}
	a, err := s.client.Agents.Get(t.Context(), "x/y")
	if err != nil || a.ID != "x/y" || s.requests()[1].path != "/v1/agents/x%2Fy" {
		t.Errorf("Agent() = %+v, %v from path %s; want agent x/y from an escaped path", a, err, s.requests()[1].path)
	}
}
