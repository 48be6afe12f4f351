package builtin

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// watchedApp is an application whose handler runs for every method, like a PHP script.
type watchedApp struct {
	pushProber
	handler, sibling fakeReply
	runs, watches    int
	afterRun         func()
}

func newWatchedApp(t *testing.T, handler, sibling fakeReply) *watchedApp {
	t.Helper()
	a := &watchedApp{handler: handler, sibling: sibling, afterRun: func() {}}
	a.client = newFakePushClient(func(r *http.Request) (*http.Response, error) {
		reply := a.sibling
		if strings.HasPrefix(r.URL.Path, "/app/jobs") {
			reply = a.handler
			a.runs++
			a.afterRun()
		} else {
			a.watches++
			if r.Method != http.MethodOptions || r.URL.RequestURI() != "/app/orrery-watch" {
				t.Errorf("got %s %s", r.Method, r.URL)
			}
		}
		return &http.Response{StatusCode: reply.status, Body: io.NopCloser(strings.NewReader(reply.body))}, nil
	})
	a.client.url = &url.URL{Path: "/app/jobs/", RawQuery: "route=jobs"}
	return a
}

func (a *watchedApp) becomesReady(t *testing.T, within time.Duration) bool {
	t.Helper()
	for start := time.Now(); time.Since(start) < within; time.Sleep(5 * time.Second) {
		if a.probe(t.Context()) == nil {
			return true
		}
	}
	return false
}

func (a *watchedApp) repair() {
	a.handler = fakeReply{status: 200, body: readyBody}
	a.sibling = fakeReply{status: 404}
}

func TestPushResumesAfterOutageAtStartup(t *testing.T) {
	t.Parallel()
	for _, outage := range []fakeReply{{status: 200, body: "<h1>Maintenance</h1>"}, {status: 302}, {status: 500}} {
		synctest.Test(t, func(t *testing.T) {
			a := newWatchedApp(t, outage, outage)
			a.becomesReady(t, time.Hour)
			a.repair()
			if !a.becomesReady(t, time.Second) {
				t.Errorf("%+v: the end of the outage was missed", outage)
			}
		})
	}
}

func TestPushNoticesChangeDuringLastProbe(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newWatchedApp(t, fakeReply{status: 302}, fakeReply{status: 302})
		a.afterRun = func() {
			if a.runs == 3 {
				a.repair()
			}
		}
		if !a.becomesReady(t, 35*time.Second) {
			t.Error("the change was missed")
		}
	})
}

func TestPushDoesNotWatchCatchAllHandler(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sent := fakeReply{status: 200, body: "sent"}
		a := newWatchedApp(t, sent, sent)
		a.becomesReady(t, time.Hour)
		if a.runs != 3 || a.watches != 1 {
			t.Errorf("got %d probes and %d other requests", a.runs, a.watches)
		}
	})
}

func TestPushLimitsProbesOfFlappingApplication(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newWatchedApp(t, fakeReply{status: 200}, fakeReply{})
		for i := range 720 { // one hour
			a.sibling.status = 403 + i%2
			a.becomesReady(t, time.Second)
		}
		if a.runs > 15 {
			t.Errorf("got %d probes", a.runs)
		}
	})
}
