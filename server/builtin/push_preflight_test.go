package builtin

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

type fakeReply struct {
	status int
	body   string
	delay  time.Duration
}

// proberTest is a prober whose endpoint gives every request the current reply.
type proberTest struct {
	pushProber
	reply atomic.Pointer[fakeReply]
	posts atomic.Int64
}

const readyBody, resultBody = `{"ready":true}`, `{"result":1}`

func (p *proberTest) respond(status int, body string, delay time.Duration) {
	p.reply.Store(&fakeReply{status, body, delay})
}

func (p *proberTest) roundTrip(r *http.Request) (*http.Response, error) {
	httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
	p.posts.Add(1)
	reply := p.reply.Load()
	if !ctxutil.Sleep(r.Context(), reply.delay) {
		return nil, r.Context().Err()
	}
	return &http.Response{StatusCode: reply.status, Body: io.NopCloser(strings.NewReader(reply.body))}, nil
}

func (p *proberTest) admits(t *testing.T) bool {
	return p.preflight(t.Context(), time.Minute, false) == nil
}

var proberTests = map[string]func(*testing.T, *proberTest){
	"a burst shares one probe": func(t *testing.T, p *proberTest) {
		p.liveness.record(time.Now(), true)
		time.Sleep(aliveWindow)
		p.respond(502, "", time.Millisecond)
		var jobs sync.WaitGroup
		for range 8 {
			jobs.Go(func() {
				if p.admits(t) {
					t.Error("a job was sent to a dead application")
				}
			})
		}
		jobs.Wait()
		if n := p.posts.Load(); n != 1 {
			t.Errorf("got %d probes", n)
		}
	},
	"steady traffic needs no probes": func(t *testing.T, p *proberTest) {
		p.respond(200, resultBody, 5*time.Second)
		for i := range int64(5) {
			p.postJob(t.Context(), "", nil, nil)
			if !p.admits(t) || p.posts.Load() != i+1 {
				t.Fatalf("got %d requests for %d jobs", p.posts.Load(), i+1)
			}
		}
	},
	"a busy application is not down": func(t *testing.T, p *proberTest) {
		p.respond(200, readyBody, time.Minute)
		go p.postJob(t.Context(), "", nil, nil)
		synctest.Wait()
		start := time.Now()
		if !p.admits(t) || time.Since(start) > busyProbeWait {
			t.Errorf("the job was rejected or delayed, after %s", time.Since(start))
		}
	},
	"a hanging probe does not delay recovery": func(t *testing.T, p *proberTest) {
		p.wasReady = true
		p.respond(504, "", 30*time.Second)
		time.AfterFunc(7*time.Second, func() { p.respond(200, readyBody, 0) })
		start := time.Now()
		if err := p.probe(t.Context()); err != nil || time.Since(start) > 10*time.Second {
			t.Errorf("got %v after %s", err, time.Since(start))
		}
	},
	"the first probes do not overlap": func(t *testing.T, p *proberTest) {
		p.respond(200, readyBody, 20*time.Second)
		if err := p.probe(t.Context()); err != nil || p.posts.Load() != 1 {
			t.Errorf("got %v after %d probes", err, p.posts.Load())
		}
	},
}

func TestPushProber(t *testing.T) {
	t.Parallel()
	for name, test := range proberTests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				p := &proberTest{}
				p.client = newFakePushClient(p.roundTrip)
				test(t, p)
				time.Sleep(preflightTimeout) // a shared probe can outlive its jobs
			})
		})
	}
}

func TestPushProbesAfterAnExplicitError(t *testing.T) {
	t.Parallel()
	var down atomic.Bool
	n := startPush(t, func(w http.ResponseWriter, r *http.Request) {
		if down.Load() {
			w.WriteHeader(http.StatusBadGateway)
		} else {
			answerProbe(w, r)
		}
	}, func(w http.ResponseWriter, _ *http.Request) {
		down.Store(true)
		_, _ = io.WriteString(w, `{"error":"stopping","kind":"shutdown"}`)
	})
	for _, want := range []string{"failed shutdown", "not_ready"} {
		if got := describePush(n.runJob("work", "")); !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestPushReturnsUnsentJobOnStop(t *testing.T) {
	t.Parallel()
	e := &pushEndpoint{readiness: newIdleAgent(t).NewReadiness(nil)}
	ctx, stop := context.WithCancelCause(t.Context())
	stop(agent.ErrStopped)
	err := e.interrupted(ctx, &pushResponse{}, time.Now())
	if failure, ok := errors.AsType[*agent.Error](err); !ok || failure.Kind != wire.KindNotReady {
		t.Errorf("got %#v, want the kind %s", err, wire.KindNotReady)
	}
}
