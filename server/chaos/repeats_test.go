//go:build linux

package chaos

import (
	"context"
	"crypto/rand"
	mrand "math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// repeatType is the type of jobs that only repeats make; no agent takes them.
const repeatType = "repeat"

// repeatFor is how old a request may be that is repeated. It leaves room for clocks that
// jump ahead, of which each takes up to a minute.
const repeatFor = 4 * time.Minute

// repeats sends requests with ids of its own, and again: the same ones late and on other
// nodes, and other ones with the ids of those.
type repeats struct {
	regs  *registers // sends
	found *findings

	mu       sync.Mutex
	asked    []*asked
	tokens   map[string]int  // how many jobs a request asks for, by the token of them
	never    map[string]bool // tokens of jobs of requests that must be refused
	again    int             // repetitions that were answered
	mismatch int             // other requests that were answered
}

// asked is a request with an id.
type asked struct {
	id, method, path string
	body             any
	token            string
	at               time.Time

	// Set once an answer came.
	known  bool
	status int
	jobs   []int64
}

func newRepeats(regs *registers, f *findings) *repeats {
	return &repeats{regs: regs, found: f, tokens: map[string]int{}, never: map[string]bool{}}
}

// use sends requests until ctx ends.
func (p *repeats) use(ctx context.Context, seed uint64, pace time.Duration) {
	r := mrand.New(mrand.NewPCG(seed, 7000))
	for pauseFor(ctx, time.Duration(r.Int64N(int64(2*pace)))) {
		old := p.pick(r)
		switch k := r.IntN(10); {
		case old == nil || k < 4:
			p.first(ctx, r)
		case k < 8 || !old.known:
			p.send(ctx, r, old)
		default:
			p.other(ctx, r, old)
		}
	}
}

// pick returns a request that was sent not too long ago, mostly one of the newest; nil
// when there is none.
func (p *repeats) pick(r *mrand.Rand) *asked {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := len(p.asked)
	if n == 0 {
		return nil
	}
	back := r.IntN(n)
	if r.IntN(2) == 0 {
		back = r.IntN(min(n, 10))
	}
	if x := p.asked[n-1-back]; time.Since(x.at) < repeatFor {
		return x
	}
	return p.asked[n-1]
}

func repeatJob(token string) map[string]any {
	return map[string]any{"type": repeatType, "queue": "repeats", "metadata": map[string]string{"token": token}}
}

// first sends a request that was not sent before.
func (p *repeats) first(ctx context.Context, r *mrand.Rand) {
	x := &asked{id: rand.Text(), method: http.MethodPost, path: "/v1/jobs", token: rand.Text(), at: time.Now()}
	n := 1
	switch k := r.IntN(4); k {
	case 0, 1:
		x.body = repeatJob(x.token)
	default:
		n = 2 + r.IntN(30)
		if x.path = "/v1/jobs/batch"; k == 3 {
			x.path += "?atomic=true"
		}
		x.body = slices.Repeat([]map[string]any{repeatJob(x.token)}, n)
	}
	p.mu.Lock()
	p.asked = append(p.asked, x)
	p.tokens[x.token] = n
	p.mu.Unlock()
	p.send(ctx, r, x)
}

// send sends a request to one node, once. Every answer must be like the first.
func (p *repeats) send(ctx context.Context, r *mrand.Rand, x *asked) {
	a := p.regs.try(ctx, r.IntN(len(p.regs.addrs)), x.method, x.path, x.id, x.body)
	if a.err != nil || a.nothing() || a.status == http.StatusGatewayTimeout {
		return
	}
	jobs := a.jobs()
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !a.done():
		p.found.violated(9, "%s %s with the id %s was answered with %s", x.method, x.path, x.id, a.text())
	case !x.known:
		x.known, x.status, x.jobs = true, a.status, jobs
	case a.status != x.status || !slices.Equal(jobs, x.jobs) || !a.repeated:
		p.found.violated(9, "%s %s with the id %s was answered with %d and the jobs %v, and %s later with %d and %v (repeated: %t)",
			x.method, x.path, x.id, x.status, x.jobs, time.Since(x.at).Round(time.Millisecond), a.status, jobs, a.repeated)
	default:
		p.again++
	}
}

// jobs are those that an answer tells of.
func (a answer) jobs() (ids []int64) {
	if a.job.ID != 0 {
		ids = append(ids, a.job.ID)
	}
	for _, it := range a.job.Items {
		ids = append(ids, it.ID)
	}
	return ids
}

// other sends another request with the id of one that was answered: it must be refused.
func (p *repeats) other(ctx context.Context, r *mrand.Rand, x *asked) {
	token := rand.Text()
	p.mu.Lock()
	p.never[token] = true
	p.mu.Unlock()
	path, body := "/v1/jobs", any(repeatJob(token))
	switch r.IntN(4) {
	case 0:
		path, body = "/v1/jobs/"+strconv.FormatInt(x.jobs[0], 10)+"/cancel", nil
	case 1:
		path, body = "/v1/jobs/batch", []map[string]any{repeatJob(token), repeatJob(token)}
	case 2:
		path = "/v1/schedules/repeat-" + token + "/run"
		body = nil
	}
	a := p.regs.try(ctx, r.IntN(len(p.regs.addrs)), http.MethodPost, path, x.id, body)
	if a.err != nil || a.nothing() || a.status == http.StatusGatewayTimeout {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mismatch++; a.status != http.StatusUnprocessableEntity {
		p.found.violated(9, "POST %s with the id %s of %s %s was answered with %s, not refused", path, x.id, x.method, x.path, a.text())
	}
}

// check compares what was asked with the jobs that a node has.
func (p *repeats) check(node string, jobs []*job.Job) {
	p.mu.Lock()
	defer p.mu.Unlock()
	has := map[string][]int64{}
	for _, j := range jobs {
		token := tokenOf(j)
		has[token] = append(has[token], int64(j.ID))
		switch {
		case p.never[token]:
			p.found.violated(9, "%s has job %d, of a request with the id of another one", node, j.ID)
		case p.tokens[token] == 0:
			p.found.violated(9, "%s has job %d, which nobody asked for", node, j.ID)
		case j.State != job.Pending:
			p.found.violated(9, "job %d on %s is %s, by a request with the id of another one", j.ID, node, j.State)
		}
	}
	for _, x := range p.asked {
		ids := has[x.token]
		slices.Sort(ids)
		if x.known && !slices.Equal(ids, slices.Sorted(slices.Values(x.jobs))) || len(ids) > p.tokens[x.token] {
			p.found.violated(9, "%s has the jobs %v for %s %s with the id %s, which was answered with %v", node, ids, x.method, x.path, x.id, x.jobs)
		}
	}
}

// checkRepeats looks at what came of the requests that were repeated: invariant 9.
func (e *env) checkRepeats(ctx context.Context) {
	for _, n := range e.nodes {
		jobs, err := e.list(ctx, n, client.Filter{Types: []string{repeatType}})
		if err != nil {
			e.found.violated(9, "%v", err)
			continue
		}
		e.again.check(n.name, jobs)
	}
	e.again.mu.Lock()
	defer e.again.mu.Unlock()
	e.say("%d requests with an id, repeated %d times, and %d others with the ids of those", len(e.again.asked), e.again.again, e.again.mismatch)
}
