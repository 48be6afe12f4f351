package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
)

// clientHistory records the responses that simulated clients receive and checks them for
// consistency.
type clientHistory struct {
	t *testing.T
	c *Cluster

	mu                  sync.Mutex
	ackedRequestIDs     []string // in order of acknowledgment
	jobByRequestID      map[string]job.ID
	leaderByTerm        map[uint64]string
	unknownOutcomeCount int
	readCount           int
	rejectedCount       int
}

func newHistory(t *testing.T) *clientHistory {
	return &clientHistory{t: t, jobByRequestID: map[string]job.ID{}, leaderByTerm: map[uint64]string{}}
}

// onLeadership returns a Config.OnLeadership callback, which checks that no term has more than one
// leader.
func (h *clientHistory) onLeadership(id string) func(context.Context, uint64) error {
	return func(ctx context.Context, term uint64) error {
		h.mu.Lock()
		if other, ok := h.leaderByTerm[term]; ok && other != id {
			h.t.Errorf("both %s and %s were the leader of term %d", other, id, term)
		}
		h.leaderByTerm[term] = id
		h.mu.Unlock()
		<-ctx.Done()
		return nil
	}
}

// writeLoop submits jobs one at a time, each with its own request ID, and retries each until it is
// acknowledged. It sometimes repeats an acknowledged request.
func (h *clientHistory) writeLoop(ctx context.Context, client int, r *rand.Rand) {
	for i := 0; ctx.Err() == nil; i++ {
		id := fmt.Sprintf("c%d-%d", client, i)
		for ctx.Err() == nil && !h.submit(id, r) {
			time.Sleep(20 * time.Millisecond)
		}
		if r.IntN(4) == 0 {
			h.submit(id, r)
		}
		time.Sleep(time.Duration(5+r.IntN(30)) * time.Millisecond)
	}
}

// submit submits a job through a random node and reports whether it was acknowledged.
func (h *clientHistory) submit(id string, r *rand.Rand) bool {
	n := h.c.Nodes[r.IntN(len(h.c.Nodes))].NodeIfRunning()
	if n == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	results, err := n.Propose(ctx, NewSubmitItem(id, id))
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case err == nil:
	case job.KindOf(err) == job.Unknown:
		h.unknownOutcomeCount++
		return false
	case job.KindOf(err) == job.Unavailable, ctx.Err() != nil:
		h.rejectedCount++
		return false
	default:
		h.t.Errorf("submit %s: %v", id, err)
		return false
	}
	if first, ok := h.jobByRequestID[id]; !ok {
		h.jobByRequestID[id] = results[0].Job
		h.ackedRequestIDs = append(h.ackedRequestIDs, id)
	} else if first != results[0].Job {
		h.t.Errorf("request %s returned job %d and later job %d", id, first, results[0].Job)
	}
	return true
}

// readLoop repeatedly checks that a linearizable read on a random node sees every previously
// acknowledged job.
func (h *clientHistory) readLoop(ctx context.Context, r *rand.Rand) {
	for ctx.Err() == nil {
		i := r.IntN(len(h.c.Nodes))
		n, m := h.c.Nodes[i].NodeIfRunning(), h.c.Nodes[i].loadFakeMachine()
		if n == nil {
			time.Sleep(20 * time.Millisecond)
			continue
		}
		h.mu.Lock()
		before := len(h.ackedRequestIDs)
		h.mu.Unlock()
		limit, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		_, err := n.ReadIndex(limit)
		cancel()
		h.mu.Lock()
		if err == nil {
			h.readCount++
			for _, id := range h.ackedRequestIDs[:before] {
				if !m.HasRequestID(id) {
					h.t.Errorf("a linearizable read on %s missed the acknowledged request %s", h.c.Nodes[i].ID, id)
					break
				}
			}
		}
		h.mu.Unlock()
		time.Sleep(time.Duration(5+r.IntN(30)) * time.Millisecond)
	}
}

// checkAckedJobsRecordedOnce checks that every acknowledged job exists and that no job was
// duplicated.
func (h *clientHistory) checkAckedJobsRecordedOnce() {
	h.t.Helper()
	h.c.AwaitConvergence()
	h.mu.Lock()
	defer h.mu.Unlock()
	jobs := h.c.AwaitLeader().FakeMachine.JobPayloads()
	times := map[string]int{}
	for _, p := range jobs {
		times[p]++
	}
	for p, n := range times {
		if n > 1 {
			h.t.Errorf("job %s was created %d times, want 1", p, n)
		}
	}
	for _, id := range h.ackedRequestIDs {
		if got := h.jobByRequestID[id]; int(got) > len(jobs) || got < 1 || jobs[got-1] != id {
			h.t.Errorf("request %s was acknowledged as job %d, which is missing", id, got)
		}
	}
	h.t.Logf("%d acknowledged, %d unknown, %d rejected, %d reads, %d terms", len(h.ackedRequestIDs), h.unknownOutcomeCount, h.rejectedCount, h.readCount, len(h.leaderByTerm))
}

// runWithClients runs writers and readers in the background while f injects faults.
func (h *clientHistory) runWithClients(seed uint64, writers, readers int, f func(r *rand.Rand)) {
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	for i := range writers {
		all.Go(func() { h.writeLoop(ctx, i, rand.New(rand.NewPCG(seed, uint64(i)+10))) })
	}
	for i := range readers {
		all.Go(func() { h.readLoop(ctx, rand.New(rand.NewPCG(seed, uint64(i)+1000))) })
	}
	f(rand.New(rand.NewPCG(seed, 2)))
	cancel()
	all.Wait()
}

// startCluster starts a cluster and arranges for each term's leader to be recorded in h.
func (h *clientHistory) startCluster(cfg Config) {
	change := cfg.Configure
	cfg.Configure = func(i int, c *cluster.Config) {
		c.OnLeadership = h.onLeadership(c.ID)
		if change != nil {
			change(i, c)
		}
	}
	h.c = Start(h.t, cfg)
}
