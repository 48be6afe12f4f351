//go:build linux

package chaos

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"
)

func newMesh(load *jobLoad, workers []*worker, f *findings) mesh {
	var agents []string
	for _, w := range workers {
		agents = append(agents, w.setup.ID)
	}
	h := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 8, DialContext: (&net.Dialer{Timeout: 2 * time.Second}).DialContext}}
	return mesh{
		calls:   &callLoad{load: load, http: h, agents: agents},
		outputs: &outputLoad{load: load, found: f},
		twins:   &twinLoad{load: load, agents: agents, fields: map[[2]string]*reached{}, sums: map[[2]string]*reached{}},
	}
}

// useMesh has agents called, followed and told what to be until ctx ends. Streams are read until
// watching ends.
func (e *env) useMesh(ctx, watching context.Context, all *sync.WaitGroup) {
	for who := range uint64(5) {
		all.Go(func() { e.calls.use(ctx, e.seed, who) })
	}
	for who := range uint64(3) {
		all.Go(func() { e.twins.use(ctx, e.seed, who) })
	}
	all.Go(func() { e.outputs.submit(ctx, watching, e.seed) })
}

// streamLimit is how long streams may take to end after their jobs.
const streamLimit = 30 * time.Second

// settleMesh waits until all streams have ended, and all agents are as desired.
func (e *env) settleMesh(ctx context.Context) {
	done := make(chan struct{})
	go func() {
		e.outputs.following.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(streamLimit): // whoever still reads says so when it is ended
	case <-ctx.Done():
	}
	if e.mode == "failover" {
		return
	}
	if err := e.changeAway(ctx); err != nil {
		e.found.violated(19, "%v", err)
		return
	}
	e.settleTwins(ctx)
}

// checkMesh looks at what came of calls, streams and twins.
func (e *env) checkMesh(ctx context.Context) {
	if e.mode == "failover" {
		return
	}
	notes, err := e.notes()
	if err != nil {
		e.found.violated(17, "%v", err)
		return
	}
	live := map[int]bool{}
	for _, w := range e.workers {
		live[w.process().pid()] = true
	}
	answers := checkCalls(e.calls.all, notes, live, e.found)
	e.say("%d calls with %d answers; %d streams, %d KiB read and %d KiB missing", len(e.calls.all), answers, e.outputs.streams, e.outputs.read>>10, e.outputs.missing>>10)
	e.checkTwins(ctx, notes)
}
