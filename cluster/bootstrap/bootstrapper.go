package bootstrap

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	mathrand "math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/gossip"
	"github.com/orrery-io/orrery/internal/obs"
)

// Config describes this node's part.
type Config struct {
	// NodeID is its id, Address its cluster port as others reach it. Required.
	NodeID, Address string
	// StateFile is where promises are kept. Required.
	StateFile string
	// ExpectedNodes is how many new nodes begin a cluster together; zero means that this node
	// waits for a cluster that is there.
	ExpectedNodes int
	// ClusterID returns the cluster that this node is a member of, "" while it is none;
	// nil means that it is none.
	ClusterID func() string
	// Peers returns the other nodes, OnChange calls back when they have changed; see
	// gossip. Peers is required.
	Peers         func() []gossip.Peer
	OnPeersChange func(func())
	// Call reaches another node; see Handlers. Required.
	Call func(ctx context.Context, node, method string, body []byte) ([]byte, error)
	// HoldReason returns why this node may not bootstrap a cluster yet, or "" if it may. waited is the time
	// since New. A held node can still join an existing cluster. Nil means never.
	HoldReason func(waited time.Duration) string
	// RetryInterval is the longest pause between two looks; zero means 500ms.
	RetryInterval time.Duration
	// Log gets what people should know; nil means nowhere.
	Log *slog.Logger
}

// How long things may take. A question may take minRPCTimeout, and after each try in which one
// took that long, twice as long, up to maxRPCTimeout: a promise is written to disk first, and a
// try that is always too short would be repeated for ever.
const (
	minRPCTimeout                 = 3 * time.Second
	maxRPCTimeout                 = 30 * time.Second
	waitLogInterval               = 10 * time.Second
	proposerUnresponsiveWarnAfter = 30 * time.Second
)

// Bootstrapper is this node's part in the founding of a cluster. Its methods may be called
// at any time, from any goroutine.
type Bootstrapper struct {
	cfg       Config
	log       *slog.Logger
	store     stateStore
	createdAt time.Time
	changed   chan struct{} // capacity 1: look again
	published atomic.Pointer[publicState]

	mu       sync.Mutex
	durable  durableState
	active   bool  // Found runs and is undecided
	storeErr error // nobody knows what is on disk
	onChange []func()

	// Only Run uses these.
	lastLogged       string
	lastLoggedAt     time.Time
	proposerLastSeen time.Time // when the proposer of our promise last did
	rpcTimeout       time.Duration
}

// publicState is what others may read without waiting for a disk.
type publicState struct {
	undecided  bool
	clusterID  string
	proposer   string // who began it, "" for nodes that are no founders
	waitReason string
}

// New reads what this node has promised before; it starts nothing. Its errors are
// sentences for the person who starts the node.
func New(cfg Config) (*Bootstrapper, error) {
	return newBootstrapper(cfg, fileStore{path: cfg.StateFile})
}

func newBootstrapper(cfg Config, s stateStore) (*Bootstrapper, error) {
	if cfg.NodeID == "" || cfg.Address == "" || cfg.Peers == nil || cfg.Call == nil || cfg.ExpectedNodes < 0 {
		return nil, errors.New("founding: Config.NodeID, Address, Peers and Call are required")
	}
	if cfg.ClusterID == nil {
		cfg.ClusterID = func() string { return "" }
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.HoldReason == nil {
		cfg.HoldReason = func(time.Duration) string { return "" }
	}
	cfg.RetryInterval = cmp.Or(cfg.RetryInterval, 500*time.Millisecond)
	f := &Bootstrapper{cfg: cfg, log: cfg.Log, store: s, createdAt: time.Now(), changed: make(chan struct{}, 1), rpcTimeout: minRPCTimeout}
	var err error
	if f.durable, err = s.load(); err != nil {
		return nil, err
	}
	f.published.Store(f.durable.publicState())
	if cfg.OnPeersChange != nil {
		cfg.OnPeersChange(f.wake)
	}
	return f, nil
}

// publicState is what the record says to others.
func (r durableState) publicState() *publicState {
	if p := r.Promised; p != nil && (r.Committed || r.JoinedCluster == p.Cluster) {
		return &publicState{clusterID: p.Cluster, proposer: p.Proposer}
	}
	return &publicState{}
}

func (f *Bootstrapper) wake() {
	select {
	case f.changed <- struct{}{}:
	default:
	}
}

// OnChange has g called when Undecided or ClusterID have changed. g must not wait.
func (f *Bootstrapper) OnChange(g func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.onChange = append(f.onChange, g)
}

// Undecided reports whether this node waits to learn whether it begins a cluster or joins
// one.
func (f *Bootstrapper) Undecided() bool { return f.published.Load().undecided }

// ClusterID is the id of the cluster whose founder this node is, as soon as that has
// begun; "" before, and for nodes that joined later.
func (f *Bootstrapper) ClusterID() string { return f.published.Load().clusterID }

// WaitReason is a sentence on what this node waits for, "" when it doesn't.
func (f *Bootstrapper) WaitReason() string { return f.published.Load().waitReason }

// publish brings the state up to date. The caller holds mu.
func (f *Bootstrapper) publish(waitReason string) {
	old := *f.published.Load()
	s := f.durable.publicState()
	s.undecided, s.waitReason = f.active, waitReason
	f.published.Store(s)
	if old.undecided != s.undecided || old.clusterID != s.clusterID {
		for _, g := range f.onChange {
			g()
		}
	}
}

// saveState writes a record down and makes it count. The caller holds mu.
func (f *Bootstrapper) saveState(r durableState, err error) error {
	if err == nil {
		err = f.storeErr
	}
	if err != nil {
		return err
	}
	if err := f.store.save(r); err != nil {
		f.storeErr = err // the old or the new one is on disk
		f.wake()
		return err
	}
	f.durable = r
	return nil
}

// SeedNodes returns the ids of living nodes that belong to a cluster, the one that began
// it first if this node is one of its founders.
func (f *Bootstrapper) SeedNodes() []string {
	var list []string
	first := f.published.Load().proposer
	if first != "" && first != f.cfg.NodeID {
		list = append(list, first)
	}
	for _, p := range f.cfg.Peers() {
		if p.Alive && p.Cluster != "" && !p.Fresh && p.Node != first {
			list = append(list, p.Node)
		}
	}
	return list
}

// Run waits until it is decided who begins the cluster. This node begins it when it
// gets founders; when it gets none, it waits for a leader to send it entries, or to
// add it. clusterID is the id of the cluster. Called again after a crash it gives the
// same answer. It may run once at a time.
//
// Errors: the context's, or that the disk failed.
func (f *Bootstrapper) Run(ctx context.Context) (initialVoters []raft.Server, clusterID string, err error) {
	f.mu.Lock()
	if _, pending := f.durable.openProposal(f.cfg.NodeID); pending {
		// This process died in the middle. Whoever has promised will ask.
		err = f.saveState(f.durable.abort(f.cfg.NodeID))
	}
	f.active = err == nil && !f.durable.decided()
	f.publish("")
	f.mu.Unlock()
	f.proposerLastSeen = time.Now()
	defer f.finishRun()
	for err == nil {
		var rec durableState
		if rec, err = f.currentState(); err != nil {
			break
		}
		if rec.Committed {
			f.log.InfoContext(ctx, "this node begins the cluster", obs.Cluster(rec.Promised.Cluster), slog.String("founders", rec.Promised.String()))
			return rec.Promised.raftServers(), rec.Promised.Cluster, nil
		}
		if rec.JoinedCluster != "" {
			text := "this node joins a cluster"
			if rec.Promised != nil {
				text = "the cluster has begun, with this node"
			}
			f.log.InfoContext(ctx, text, obs.Cluster(rec.JoinedCluster)) //nolint:sloglint // one of two sentences
			return nil, rec.JoinedCluster, nil
		}
		var waitReason string
		if waitReason, err = f.step(ctx, rec); waitReason != "" && err == nil {
			f.logWaitReason(ctx, waitReason)
			err = f.waitForChange(ctx)
		}
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return nil, "", err
}

// finishRun ends what Run has begun.
func (f *Bootstrapper) finishRun() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.active = false
	f.publish("")
}

// currentState returns what counts now, or why nobody knows.
func (f *Bootstrapper) currentState() (durableState, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.durable, f.storeErr
}

// logWaitReason tells people what this node waits for, at once when that is new.
func (f *Bootstrapper) logWaitReason(ctx context.Context, waitReason string) {
	f.mu.Lock()
	f.publish(waitReason)
	f.mu.Unlock()
	if waitReason == f.lastLogged && time.Since(f.lastLoggedAt) < waitLogInterval {
		return
	}
	f.lastLogged, f.lastLoggedAt = waitReason, time.Now()
	f.log.InfoContext(ctx, "waiting for a cluster", obs.Reason(waitReason))
}

// waitForChange waits until something may have changed.
func (f *Bootstrapper) waitForChange(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-f.changed:
		// Let what comes together be seen together.
		select {
		case <-ctx.Done():
		case <-time.After(mathrand.N(f.cfg.RetryInterval / 10)):
		}
	case <-time.After(f.cfg.RetryInterval/2 + mathrand.N(f.cfg.RetryInterval/2)):
	}
	return ctx.Err()
}

// step does what can be done now. It returns what this node waits for, "" when it
// should look again at once.
func (f *Bootstrapper) step(ctx context.Context, rec durableState) (waitReason string, err error) {
	hold := f.holdReason() // before the view, which then includes whatever the search has found
	view := newPeerView(f.cfg, f.cfg.Peers())
	for _, cluster := range view.existingClusters {
		if rec.Promised == nil || rec.Promised.Cluster == cluster {
			return "", f.joinExisting(cluster)
		}
	}
	if rec.Promised != nil {
		return f.pollProposer(ctx, *rec.Promised)
	}
	if waitReason := cmp.Or(view.waitReason(f.cfg), hold); waitReason != "" {
		return waitReason, nil
	}
	return f.tryPropose(ctx, view.initialVoters)
}

func (f *Bootstrapper) holdReason() string { return f.cfg.HoldReason(time.Since(f.createdAt)) }

// joinExisting ends the founding: the cluster is there. A promise that was given meanwhile
// goes first.
func (f *Bootstrapper) joinExisting(cluster string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	r, err := f.durable.join(cluster)
	if err != nil {
		return f.storeErr
	}
	if r.Promised == nil && f.cfg.ExpectedNodes == 0 {
		f.durable = r // it never founds, so there is nothing to remember
		return f.storeErr
	}
	return f.saveState(r, nil)
}

// pollProposer asks what became of the proposal that this node has promised.
func (f *Bootstrapper) pollProposer(ctx context.Context, p Proposal) (waitReason string, err error) {
	resp, err := callPeer[statusReply](ctx, f, minRPCTimeout, p.Proposer, methodStatus, statusRequest{Number: p.Number, Cluster: p.Cluster})
	if err == nil {
		f.proposerLastSeen = time.Now()
		f.mu.Lock()
		defer f.mu.Unlock()
		switch promised := f.durable.Promised; {
		case promised == nil || promised.Proposer != p.Proposer || promised.Number != p.Number:
			return "", nil // it has proposed again meanwhile
		case resp.Status == statusCommitted:
			return "", f.saveState(f.durable.join(p.Cluster))
		case resp.Status == statusAborted:
			return "", f.saveState(f.durable.releasePromise(p), nil)
		}
	}
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	waitReason = "this node has promised to begin a cluster with " + p.String() + ", and waits for " + p.Proposer + " to begin it"
	if unresponsiveFor := time.Since(f.proposerLastSeen); unresponsiveFor > proposerUnresponsiveWarnAfter {
		waitReason += ", which has not answered for " + unresponsiveFor.Truncate(10*time.Second).String() +
			": start it again; if it is gone for good and the cluster has never started, stop this node, move its data directory aside and start it again"
	}
	return waitReason, nil
}

// tryPropose proposes the list to its nodes. It is one try: either all promise, or the
// proposal is given up.
func (f *Bootstrapper) tryPropose(ctx context.Context, list []Server) (waitReason string, err error) {
	others := slices.DeleteFunc(slices.Clone(list), func(s Server) bool { return s.ID == f.cfg.NodeID })
	waitReason = f.requestVotes(ctx, others, methodReady, readyRequest{Servers: list, Expect: f.cfg.ExpectedNodes})
	if waitReason != "" || ctx.Err() != nil {
		return waitReason, context.Cause(ctx)
	}
	f.mu.Lock()
	if f.durable.decided() || f.durable.Promised != nil {
		f.mu.Unlock()
		return "", nil // somebody else was faster
	}
	err = f.saveState(f.durable.propose(f.cfg.NodeID, newClusterID(), list))
	rec := f.durable
	f.mu.Unlock()
	if err != nil {
		return "", err
	}
	p := *rec.Promised
	waitReason = f.requestVotes(ctx, others, methodPromise, p)
	f.mu.Lock()
	defer f.mu.Unlock()
	if waitReason != "" || ctx.Err() != nil {
		return waitReason, errors.Join(f.saveState(f.durable.abort(f.cfg.NodeID)), context.Cause(ctx))
	}
	return "", f.saveState(f.durable.commit(f.cfg.NodeID, p.Number))
}

// newClusterID returns a random name of 26 letters and digits.
func newClusterID() string { return rand.Text() }

// requestVotes puts a question to all nodes at once. It returns "" when all agree, and else
// what to wait for.
func (f *Bootstrapper) requestVotes(ctx context.Context, nodes []Server, method string, req any) (waitReason string) {
	reasons := make([]string, len(nodes))
	start, limit := time.Now(), f.rpcTimeout
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() {
			a, err := callPeer[voteReply](ctx, f, limit, node.ID, method, req)
			switch {
			case err != nil:
				reasons[i] = node.ID + " at " + node.Address + " cannot be asked: " + err.Error()
			case !a.OK:
				reasons[i] = node.ID + " at " + node.Address + " is not ready: " + cmp.Or(a.Reason, "it gives no reason")
			}
		})
	}
	wg.Wait()
	if time.Since(start) >= limit {
		f.rpcTimeout = min(2*limit, maxRPCTimeout)
	}
	reasons = slices.DeleteFunc(reasons, func(s string) bool { return s == "" })
	return strings.Join(reasons, "; ")
}
