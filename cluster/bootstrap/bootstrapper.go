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
	// Node is its id, Address its cluster port as others reach it. Required.
	Node, Address string
	// File is where promises are kept. Required.
	File string
	// Expect is how many new nodes begin a cluster together; zero means that this node
	// waits for a cluster that is there.
	Expect int
	// Cluster returns the cluster that this node is a member of, "" while it is none;
	// nil means that it is none.
	Cluster func() string
	// Peers returns the other nodes, OnChange calls back when they have changed; see
	// gossip. Peers is required.
	Peers    func() []gossip.Peer
	OnChange func(func())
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
	minRPCTimeout          = 3 * time.Second
	maxRPCTimeout          = 30 * time.Second
	waitLogInterval        = 10 * time.Second
	proposerSilenceWarning = 30 * time.Second
)

// Bootstrapper is this node's part in the founding of a cluster. Its methods may be called
// at any time, from any goroutine.
type Bootstrapper struct {
	cfg     Config
	log     *slog.Logger
	store   recordStore
	created time.Time
	changed chan struct{} // capacity 1: look again
	state   atomic.Pointer[publicState]

	mu       sync.Mutex
	rec      durableState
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
	cluster    string
	proposer   string // who began it, "" for nodes that are no founders
	waitReason string
}

// New reads what this node has promised before; it starts nothing. Its errors are
// sentences for the person who starts the node.
func New(cfg Config) (*Bootstrapper, error) {
	return newBootstrapper(cfg, fileStore{path: cfg.File})
}

func newBootstrapper(cfg Config, s recordStore) (*Bootstrapper, error) {
	if cfg.Node == "" || cfg.Address == "" || cfg.Peers == nil || cfg.Call == nil || cfg.Expect < 0 {
		return nil, errors.New("founding: Config.Node, Address, Peers and Call are required")
	}
	if cfg.Cluster == nil {
		cfg.Cluster = func() string { return "" }
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.HoldReason == nil {
		cfg.HoldReason = func(time.Duration) string { return "" }
	}
	cfg.RetryInterval = cmp.Or(cfg.RetryInterval, 500*time.Millisecond)
	f := &Bootstrapper{cfg: cfg, log: cfg.Log, store: s, created: time.Now(), changed: make(chan struct{}, 1), rpcTimeout: minRPCTimeout}
	var err error
	if f.rec, err = s.load(); err != nil {
		return nil, err
	}
	f.state.Store(f.rec.publicState())
	if cfg.OnChange != nil {
		cfg.OnChange(f.wake)
	}
	return f, nil
}

// publicState is what the record says to others.
func (r durableState) publicState() *publicState {
	if p := r.Promised; p != nil && (r.Committed || r.JoinedCluster == p.Cluster) {
		return &publicState{cluster: p.Cluster, proposer: p.Proposer}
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
func (f *Bootstrapper) Undecided() bool { return f.state.Load().undecided }

// ClusterID is the id of the cluster whose founder this node is, as soon as that has
// begun; "" before, and for nodes that joined later.
func (f *Bootstrapper) ClusterID() string { return f.state.Load().cluster }

// WaitReason is a sentence on what this node waits for, "" when it doesn't.
func (f *Bootstrapper) WaitReason() string { return f.state.Load().waitReason }

// publish brings the state up to date. The caller holds mu.
func (f *Bootstrapper) publish(waiting string) {
	old := *f.state.Load()
	s := f.rec.publicState()
	s.undecided, s.waitReason = f.active, waiting
	f.state.Store(s)
	if old.undecided != s.undecided || old.cluster != s.cluster {
		for _, g := range f.onChange {
			g()
		}
	}
}

// saveRecord writes a record down and makes it count. The caller holds mu.
func (f *Bootstrapper) saveRecord(r durableState, err error) error {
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
	f.rec = r
	return nil
}

// SeedNodes returns the ids of living nodes that belong to a cluster, the one that began
// it first if this node is one of its founders.
func (f *Bootstrapper) SeedNodes() []string {
	var list []string
	first := f.state.Load().proposer
	if first != "" && first != f.cfg.Node {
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
func (f *Bootstrapper) Run(ctx context.Context) (founders []raft.Server, clusterID string, err error) {
	f.mu.Lock()
	if _, pending := f.rec.openProposal(f.cfg.Node); pending {
		// This process died in the middle. Whoever has promised will ask.
		err = f.saveRecord(f.rec.abort(f.cfg.Node))
	}
	f.active = err == nil && !f.rec.decided()
	f.publish("")
	f.mu.Unlock()
	f.proposerLastSeen = time.Now()
	defer f.finishRun()
	for err == nil {
		var rec durableState
		if rec, err = f.currentRecord(); err != nil {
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
		var waiting string
		if waiting, err = f.step(ctx, rec); waiting != "" && err == nil {
			f.logWaitReason(ctx, waiting)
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

// currentRecord returns what counts now, or why nobody knows.
func (f *Bootstrapper) currentRecord() (durableState, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.rec, f.storeErr
}

// logWaitReason tells people what this node waits for, at once when that is new.
func (f *Bootstrapper) logWaitReason(ctx context.Context, waiting string) {
	f.mu.Lock()
	f.publish(waiting)
	f.mu.Unlock()
	if waiting == f.lastLogged && time.Since(f.lastLoggedAt) < waitLogInterval {
		return
	}
	f.lastLogged, f.lastLoggedAt = waiting, time.Now()
	f.log.InfoContext(ctx, "waiting for a cluster", obs.Reason(waiting))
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
func (f *Bootstrapper) step(ctx context.Context, rec durableState) (waiting string, err error) {
	hold := f.holdReason() // before the view, which then includes whatever the search has found
	view := newPeerView(f.cfg, f.cfg.Peers())
	for _, cluster := range view.clusters {
		if rec.Promised == nil || rec.Promised.Cluster == cluster {
			return "", f.joinExisting(cluster)
		}
	}
	if rec.Promised != nil {
		return f.pollProposer(ctx, *rec.Promised)
	}
	if waiting := cmp.Or(view.waitReason(f.cfg), hold); waiting != "" {
		return waiting, nil
	}
	return f.tryPropose(ctx, view.initialVoters)
}

func (f *Bootstrapper) holdReason() string { return f.cfg.HoldReason(time.Since(f.created)) }

// joinExisting ends the founding: the cluster is there. A promise that was given meanwhile
// goes first.
func (f *Bootstrapper) joinExisting(cluster string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	r, err := f.rec.join(cluster)
	if err != nil {
		return f.storeErr
	}
	if r.Promised == nil && f.cfg.Expect == 0 {
		f.rec = r // it never founds, so there is nothing to remember
		return f.storeErr
	}
	return f.saveRecord(r, nil)
}

// pollProposer asks what became of the proposal that this node has promised.
func (f *Bootstrapper) pollProposer(ctx context.Context, p Proposal) (waiting string, err error) {
	answer, err := callPeer[statusReply](ctx, f, minRPCTimeout, p.Proposer, methodStatus, statusRequest{Number: p.Number, Cluster: p.Cluster})
	if err == nil {
		f.proposerLastSeen = time.Now()
		f.mu.Lock()
		defer f.mu.Unlock()
		switch held := f.rec.Promised; {
		case held == nil || held.Proposer != p.Proposer || held.Number != p.Number:
			return "", nil // it has proposed again meanwhile
		case answer.Status == statusCommitted:
			return "", f.saveRecord(f.rec.join(p.Cluster))
		case answer.Status == statusAborted:
			return "", f.saveRecord(f.rec.releasePromise(p), nil)
		}
	}
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	waiting = "this node has promised to begin a cluster with " + p.String() + ", and waits for " + p.Proposer + " to begin it"
	if silent := time.Since(f.proposerLastSeen); silent > proposerSilenceWarning {
		waiting += ", which has not answered for " + silent.Truncate(10*time.Second).String() +
			": start it again; if it is gone for good and the cluster has never started, stop this node, move its data directory aside and start it again"
	}
	return waiting, nil
}

// tryPropose proposes the list to its nodes. It is one try: either all promise, or the
// proposal is given up.
func (f *Bootstrapper) tryPropose(ctx context.Context, list []Server) (waiting string, err error) {
	others := slices.DeleteFunc(slices.Clone(list), func(s Server) bool { return s.ID == f.cfg.Node })
	waiting = f.callAll(ctx, others, methodReady, readyRequest{Servers: list, Expect: f.cfg.Expect})
	if waiting != "" || ctx.Err() != nil {
		return waiting, context.Cause(ctx)
	}
	f.mu.Lock()
	if f.rec.decided() || f.rec.Promised != nil {
		f.mu.Unlock()
		return "", nil // somebody else was faster
	}
	err = f.saveRecord(f.rec.propose(f.cfg.Node, newClusterID(), list))
	rec := f.rec
	f.mu.Unlock()
	if err != nil {
		return "", err
	}
	p := *rec.Promised
	waiting = f.callAll(ctx, others, methodPromise, p)
	f.mu.Lock()
	defer f.mu.Unlock()
	if waiting != "" || ctx.Err() != nil {
		return waiting, errors.Join(f.saveRecord(f.rec.abort(f.cfg.Node)), context.Cause(ctx))
	}
	return "", f.saveRecord(f.rec.commit(f.cfg.Node, p.Number))
}

// newClusterID returns a random name of 26 letters and digits.
func newClusterID() string { return rand.Text() }

// callAll puts a question to all nodes at once. It returns "" when all agree, and else
// what to wait for.
func (f *Bootstrapper) callAll(ctx context.Context, nodes []Server, method string, question any) (waiting string) {
	reasons := make([]string, len(nodes))
	began, limit := time.Now(), f.rpcTimeout
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() {
			a, err := callPeer[voteReply](ctx, f, limit, node.ID, method, question)
			switch {
			case err != nil:
				reasons[i] = node.ID + " at " + node.Address + " cannot be asked: " + err.Error()
			case !a.OK:
				reasons[i] = node.ID + " at " + node.Address + " is not ready: " + cmp.Or(a.Reason, "it gives no reason")
			}
		})
	}
	asking.Wait()
	if time.Since(began) >= limit {
		f.rpcTimeout = min(2*limit, maxRPCTimeout)
	}
	reasons = slices.DeleteFunc(reasons, func(s string) bool { return s == "" })
	return strings.Join(reasons, "; ")
}
