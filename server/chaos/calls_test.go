//go:build linux

package chaos

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// callLoad has agents answer calls, and remembers what came of each.
type callLoad struct {
	load   *jobLoad
	http   *http.Client
	agents []string

	mu  sync.Mutex
	all []*called
}

// called is a call and what came of it.
type called struct {
	token string
	// agent is the one that was asked; "" for any one, and with all for all of them.
	agent string
	all   bool
	opts  client.CallOptions
	parts int

	took    time.Duration
	answers []client.CallAnswer
	// data are the parts of the answers, as they came.
	data []said
	end  *client.CallEnd
	// refused is the code of the error that came instead of all that.
	refused string
}

// callLimit is for how long a caller waits that hears nothing, not even of the end.
const callLimit = 12 * time.Second

// use makes one call after the other until ctx ends.
func (l *callLoad) use(ctx context.Context, seed, who uint64) {
	r := rand.New(rand.NewPCG(seed, 9000+who))
	c := l.load.client(r)
	for n := 0; pauseFor(ctx, time.Duration(40+r.IntN(80))*time.Millisecond); n++ {
		if n%50 == 49 {
			c = l.load.client(r)
		}
		x := l.draw(r, fmt.Sprintf("%d-%d", who, n))
		q := question{Token: x.token, Parts: x.parts}
		limit := callLimit
		switch k := r.IntN(20); {
		case k == 0: // the caller leaves, and the handler would go on for ever
			q.Steps, x.opts.Timeout, limit = 1<<30, 24*time.Hour, 300*time.Millisecond
		case k < 6, k < 12 && x.agent == "" && !x.all:
			q.Steps = r.IntN(30)
		}
		some, cancel := context.WithTimeout(ctx, limit)
		began := time.Now()
		if x.agent != "" && x.parts == 0 && r.IntN(2) == 0 {
			l.plain(some, r, x, q)
		} else {
			l.stream(some, c, x, q)
		}
		x.took = time.Since(began)
		cancel()
		l.mu.Lock()
		l.all = append(l.all, x)
		l.mu.Unlock()
	}
}

// draw says who is asked, and when the call ends.
func (l *callLoad) draw(r *rand.Rand, token string) *called {
	x := &called{token: token, opts: client.CallOptions{Timeout: time.Duration(300+r.IntN(1500)) * time.Millisecond}}
	switch r.IntN(5) {
	case 0, 1:
		x.agent = l.agents[r.IntN(len(l.agents))]
		x.opts.Agent = x.agent
	case 2:
		x.all, x.opts.Target, x.opts.Enough = true, "all", r.IntN(2)
	default:
	}
	if r.IntN(3) == 0 {
		x.parts = 1 + r.IntN(20)
	}
	if r.IntN(4) == 0 {
		x.opts.IdleTimeout = 250 * time.Millisecond
	}
	return x
}

// stream makes a call of which everything is heard as it comes.
func (l *callLoad) stream(ctx context.Context, c *client.Client, x *called, q question) {
	for p, err := range c.Call(ctx, callType, q, x.opts) {
		if err != nil {
			x.refused = codeOf(err)
			return
		}
		switch {
		case p.Answer != nil:
			x.answers = append(x.answers, *p.Answer)
		case p.End != nil:
			x.end = p.End
		case len(p.Data) > 0:
			var s said
			if err := json.Unmarshal(p.Data, &s); err != nil {
				s.Token = string(p.Data)
			}
			if s.Agent != p.Agent {
				s.Agent = fmt.Sprintf("%s, heard of %s", s.Agent, p.Agent)
			}
			x.data = append(x.data, s)
		}
	}
}

// plain makes a call of which only the answer is heard, as one does with curl.
func (l *callLoad) plain(ctx context.Context, r *rand.Rand, x *called, q question) {
	body, err := json.Marshal(q)
	if err != nil {
		panic(err)
	}
	url := l.load.addrs[r.IntN(len(l.load.addrs))] + "/v1/agents/" + x.agent + "/call/" + callType + "?timeout=" + strconv.FormatInt(x.opts.Timeout.Milliseconds(), 10) + "ms"
	x.opts.IdleTimeout = 0
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		panic(err)
	}
	req.GetBody = nil // net/http must not repeat it by itself
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := l.http.Do(req)
	if err != nil {
		x.refused = client.CodeNoResponse
		return
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		x.refused = client.CodeNoResponse
		return
	}
	if resp.StatusCode == http.StatusOK {
		x.answers = []client.CallAnswer{{Agent: x.agent, Outcome: job.Completed.String(), Result: text}}
		x.end = &client.CallEnd{Reason: "answered", Asked: 1}
		return
	}
	var p struct {
		Code string `json:"code"`
	}
	_ = json.Unmarshal(text, &p)
	x.refused = cmp.Or(p.Code, resp.Status)
}

func codeOf(err error) string {
	if e, ok := asError(err); ok {
		return e.Code
	}
	return err.Error()
}
