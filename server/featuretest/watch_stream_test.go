package featuretest_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/featuretest"
	"github.com/orrery-io/orrery/server/simtest"
)

// watchPage reads /v1/watch as a page on another origin does.
type watchPage struct {
	t      *testing.T
	http   *http.Client
	token  string
	lastID string
	lines  *bufio.Scanner
}

func newWatchPage(t *testing.T, sim *simtest.Cluster, r api.WatchTokenRequest) *watchPage {
	t.Helper()
	token := succeeds(sim.Client().WatchTokens.Create(t.Context(), r))(t).Token
	return &watchPage{t: t, token: token, http: &http.Client{Transport: newRawClient(t, sim, sim.Nodes[0]).transport}}
}

// request connects to a node, resuming after the last event that was read, and checks the status.
func (p *watchPage) request(method string, n *simtest.Node, status int) {
	p.t.Helper()
	req := succeeds(http.NewRequestWithContext(p.t.Context(), method, "http://"+n.Config.HTTP+"/v1/watch?token="+p.token, nil))(p.t)
	req.Host, req.Header = "jobs.example", http.Header{"Origin": {"https://app.example"}, "Sec-Fetch-Site": {"cross-site"}, "Last-Event-Id": {p.lastID}}
	resp := succeeds(p.http.Do(req))(p.t) // closed when the test ends
	p.t.Cleanup(func() { resp.Body.Close() })
	equal(p.t, resp.StatusCode, status)
	equal(p.t, resp.Header.Get("Access-Control-Allow-Origin"), "*")
	p.lines = bufio.NewScanner(resp.Body)
}

// expect checks the next events, other than states, against a prefix of each one's name and data.
func (p *watchPage) expect(events ...string) {
	p.t.Helper()
	name := ""
	for start := time.Now(); len(events) > 0 && time.Since(start) < time.Minute && p.lines.Scan(); {
		switch field, value, _ := strings.Cut(p.lines.Text(), ": "); {
		case field == "id":
			p.lastID = value
		case field == "event":
			name = value
		case field != "data" || name == "state":
		case strings.HasPrefix(name+" "+value, events[0]):
			events = events[1:]
		default:
			p.t.Fatalf("got %s %s, want %q", name, value, events)
		}
	}
	if len(events) > 0 {
		p.t.Fatalf("the stream lacks %q", events)
	}
}

func (p *watchPage) expectRetry(n *simtest.Node, code string) {
	p.t.Helper()
	p.request("GET", n, 200)
	p.lines.Scan()
	equal(p.t, p.lines.Text(), ": "+code)
}

func TestWatchResumesAcrossNodesAndAttempts(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		nodes, proceed := sim.Start(3), make(chan error)
		sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
			agent.Handle(a, "story", func(ctx context.Context, j *agent.Job[job.JSON]) (string, error) {
				j.Logf("private")
				for _, word := range []string{"one", "two"} {
					_, err := agent.Step(ctx, word, func(context.Context) (any, error) { return nil, errors.Join(j.Send(word), <-proceed) })
					if err == nil {
						err = agent.Sleep(ctx, "after-"+word, time.Minute/2)
					}
					if err != nil {
						return "", err
					}
				}
				j.Progress(100, "")
				return "done", nil
			})
		})
		defer close(proceed)
		id := succeeds(sim.Client().Submit(t.Context(), api.Submission{Type: "story", MaxAttempts: 3, Retry: api.RetryPolicy{Initial: time.Millisecond}}))(t).ID
		p := newWatchPage(t, sim, api.WatchTokenRequest{Job: id, Output: true, Result: true})
		p.request("GET", nodes[0], 200)
		p.expect(`output {"data":"one"}`)
		for i, step := range []struct {
			outcome error
			events  []string
		}{
			{errors.New("private"), []string{`restart {"attempt":1}`, `output {"data":"one"}`}},
			{nil, []string{`output {"data":"two"}`}}, // a suspension continues the output
			{errors.New("private"), []string{`restart {"attempt":3}`, `output {"data":"two"}`}},
			{nil, []string{`progress {"percent":100`, `end {"state":"completed","result":"done"}`}},
		} {
			p.token = newWatchPage(t, sim, api.WatchTokenRequest{Job: id, Output: true, Result: true}).token
			p.request("GET", nodes[i%3], 200)
			proceed <- step.outcome
			p.expect(step.events...)
		}
		p.request("GET", nodes[1], 204)

		p = newWatchPage(t, sim, api.WatchTokenRequest{Job: id})
		p.request("GET", nodes[2], 200)
		p.expect("progress", `end {"state":"completed"}`)
		nodes[2].Isolate()
		time.Sleep(5 * time.Second)
		p.expectRetry(nodes[2], job.ErrNotLeader.Code)
	})
}

func TestRetryKeepsOutputOfCompletedSteps(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(context.Context, func() error) error{
		"step error": func(ctx context.Context, draft func() error) error {
			_, err := agent.Step(ctx, "two", func(context.Context) (any, error) { return nil, draft() })
			return err
		},
		"handler error": func(_ context.Context, draft func() error) error { return draft() },
		"suspension": func(ctx context.Context, draft func() error) error {
			_ = draft()
			return agent.Sleep(ctx, "pause", 20*time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				n := sim.StartStandalone()
				sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
					agent.Handle(a, "story", func(ctx context.Context, j *agent.Job[job.JSON]) (any, error) {
						if _, err := agent.Step(ctx, "one", func(context.Context) (any, error) { return nil, j.Send("one") }); err != nil {
							return nil, err
						}
						return nil, interrupt(ctx, func() error {
							if j.Attempt > 1 {
								return j.Send("two")
							}
							defer time.Sleep(time.Second)
							return errors.Join(j.Send("tw"), errors.New("overloaded"))
						})
					})
				})
				id := succeeds(n.Client.Submit(t.Context(), api.Submission{Type: "story"}))(t).ID
				open := func() *watchPage {
					p := newWatchPage(t, sim, api.WatchTokenRequest{Job: id, Output: true})
					p.request("GET", n, 200)
					return p
				}
				stream := func() (output string, discarded int64) {
					for p, err := range n.Client.Jobs.Watch(t.Context(), id, client.WatchOptions{}) {
						mustSucceed(t, err)
						output += string(p.Data)
						discarded += p.Discard
					}
					return output, discarded
				}
				const one, draft, restart, two = `output {"data":"one"}`, `output {"data":"tw"}`, `restart {"attempt":1,"offset":6}`, `output {"data":"two"}`

				live, offline := open(), open()
				offline.expect(one, draft)
				output, discarded := stream()
				equal(t, output, `"one""tw""two"`)
				equal(t, discarded, 5)
				live.expect(one, draft, restart, two, "end")

				offline.request("GET", n, 200)
				offline.expect(restart, two, "end")

				open().expect(one, two, "end")
				output, discarded = stream()
				equal(t, output, `"one""two"`)
				equal(t, discarded, 0)

				time.Sleep(2 * time.Minute)
				open().expect(one, two, "end")
			})
		})
	}
}

func TestWatchRunAndRejections(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		n := sim.StartStandalone()
		id := startWorkflow(t, n.Client, "steps: [{id: a, delay: 10s}, {id: b, delay: 10s}]\noutput: {n: 1}")
		p := newWatchPage(t, sim, api.WatchTokenRequest{Run: id, Result: true})
		p.request("OPTIONS", n, 204)
		for range 16 {
			p.request("GET", n, 200)
		}
		new(*p).expectRetry(n, "too_many_watchers")
		p.expect(`progress {"percent":0,"steps":2}`, `progress {"percent":50,`, `progress {"percent":100,`, `end {"state":"completed","result":{"n":1}}`)
		p.lastID = "1.0"
		p.request("GET", n, 400)
		p.token += "x"
		p.request("GET", n, 401)
	})
}

func TestStalledWatchersDelayNobody(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Net.SetBufferSize(64 << 10)
		c, step := startStreamingAgent(sim)
		id := succeeds(c.Submit(t.Context(), api.Submission{Type: "flood", Payload: 100}))(t).ID
		p := newWatchPage(t, sim, api.WatchTokenRequest{Job: id, Output: true})
		p.request("GET", sim.Nodes[0], 200)
		time.Sleep(time.Second)
		step <- struct{}{}
		time.Sleep(5 * time.Second)
		equal(t, succeeds(c.Jobs.Get(t.Context(), id))(t).State, job.Completed)
		var read, missing int
		for p.lines.Buffer(nil, 1<<20); p.lines.Scan(); {
			var e struct {
				Bytes int
				Data  []byte `json:"data_bytes"`
			}
			if data, ok := strings.CutPrefix(p.lines.Text(), "data: "); ok {
				mustSucceed(t, json.Unmarshal([]byte(data), &e))
			}
			read, missing = read+len(e.Data), missing+e.Bytes
		}
		if missing == 0 || read+missing != 100*100_000 {
			t.Errorf("got %d bytes and a gap of %d, want a gap and 10 MB in total", read, missing)
		}
	})
}

func TestWatchersLeaveConnectionsForOthers(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		n := sim.StartStandalone(func(c *server.Config) { c.MaxConnections = 16 })
		id := succeeds(n.Client.Submit(t.Context(), api.Submission{Type: "work"}))(t).ID
		p := newWatchPage(t, sim, api.WatchTokenRequest{Job: id})
		for range 12 {
			p.request("GET", n, 200)
		}
		p.expectRetry(n, "too_many_streams")
		sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
			agent.Handle(a, "work", func(context.Context, *agent.Job[job.JSON]) (int, error) { return 1, nil })
		})
		succeeds(sim.Client().Wait(t.Context(), id))(t)
	})
}

func TestWatchersShareHTTP2Connection(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		n := sim.StartStandalone(func(cfg *server.Config) {
			cfg.TLSCert, cfg.TLSKey = featuretest.WriteCertificate(t, t.TempDir(), 1, time.Hour)
		})
		browser := &http.Client{Transport: newRawClient(t, sim, n).transport}
		c := succeeds(client.New(client.Config{Addrs: []string{n.URL()}, HTTP: browser}))(t)
		id := succeeds(c.Submit(t.Context(), api.Submission{Type: "story"}))(t).ID
		token := succeeds(c.WatchTokens.Create(t.Context(), api.WatchTokenRequest{Job: id}))(t).Token
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
			GotConn: func(conn httptrace.GotConnInfo) { equal(t, conn.Reused, true) },
		})
		for range 7 {
			resp := succeeds(browser.Do(succeeds(http.NewRequestWithContext(ctx, "GET", n.URL()+"/v1/watch?token="+token, nil))(t)))(t)
			defer resp.Body.Close()
			equal(t, resp.StatusCode, 200)
			time.Sleep(time.Second)
		}
	})
}

func TestJobWithMoreSuspensionsThanStoredAttempts(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		n := sim.StartStandalone()
		sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
			agent.Handle(a, "story", func(ctx context.Context, j *agent.Job[job.JSON]) (any, error) {
				_, err := agent.Step(ctx, "one", func(context.Context) (any, error) { return nil, j.Send("one") })
				for i := 0; err == nil && i < job.MaxAttemptsKept; i++ {
					err = agent.Sleep(ctx, "pause "+strconv.Itoa(i), 2*time.Second)
				}
				return nil, err
			})
		})
		definition := json.RawMessage(`{"expressions":["0 0 1 7 *"],"template":{"type":"story"}}`)
		succeeds(n.Client.Schedules.PutBody(t.Context(), "yearly", definition, client.Precondition{}))(t)
		id := succeeds(n.Client.Schedules.Run(t.Context(), "yearly", ""))(t).Job.ID

		missing := func(after string) (bytes int64) {
			for p, err := range n.Client.Jobs.Watch(t.Context(), id, client.WatchOptions{After: after}) {
				mustSucceed(t, err)
				equal(t, p.Discard, 0)
				bytes += p.Missing
			}
			return bytes
		}
		equal(t, missing(""), 0) // follows the job to its end
		equal(t, missing(""), 6)
		equal(t, missing("1.0.6"), 6)

		j := succeeds(n.Client.Jobs.Get(t.Context(), id))(t)
		equal(t, succeeds(n.Client.Schedules.Get(t.Context(), "yearly"))(t).LastDuration, j.FinishedAt.Sub(j.CreatedAt))
	})
}
