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
	"github.com/orrery-io/orrery/cluster/internal/logrepeat"
	"github.com/orrery-io/orrery/cluster/internal/peers"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// Config configures a Bootstrapper.
type Config struct {
	// NodeID is this node's ID, and Address is the address at which other nodes reach its cluster
	// port. Both are required.
	NodeID, Address string
	// StateFile is the path of the file that stores proposals and promises. Required.
	StateFile string
	// ExpectedNodes is the number of new nodes that form a cluster together. Zero means that this
	// node waits to join an existing cluster.
	ExpectedNodes int
	// ClusterID returns the ID of this node's cluster, or "" if the node is not yet a member of
	// one. A nil function is treated as returning "".
	ClusterID func() string
	// Peers returns the other nodes. It is required. OnPeersChange registers a callback that is
	// called when those nodes change; see package gossip.
	Peers         func() []gossip.Peer
	OnPeersChange func(func())
	// Call sends an RPC to another node, which serves it with Bootstrapper.Handlers. Required.
	Call peers.CallFunc
	// BootstrapDelayReason can keep this node from bootstrapping a cluster for a while. It receives
	// the time since New was called, and returns the reason to keep waiting, or "" to proceed.
	// While it waits, the node can still join an existing cluster. A nil function means no delay.
	BootstrapDelayReason func(waited time.Duration) string
	// Log receives progress messages. Nil discards them.
	Log *slog.Logger
}

// The RPC timeout starts at minRPCTimeout. It doubles after each attempt in which an RPC timed out,
// up to maxRPCTimeout. The timeout must grow because a node writes its promise to disk before it
// replies. On a slow disk, every attempt could exceed a fixed timeout.
const (
	// retryInterval is the longest wait between two attempts to make progress.
	retryInterval                 = 500 * time.Millisecond
	minRPCTimeout                 = 3 * time.Second
	maxRPCTimeout                 = 30 * time.Second
	proposerUnresponsiveWarnAfter = 30 * time.Second
)

// Bootstrapper runs the bootstrap protocol on one node. Its methods are safe for concurrent use.
type Bootstrapper struct {
	cfg            Config
	log            *slog.Logger
	store          stateStore
	createdAt      time.Time
	wakeSignal     chan struct{} // capacity 1; wakes the loop in Run
	publishedState atomic.Pointer[cachedStatus]

	mu               sync.Mutex
	durableState     durableState
	runningUndecided bool  // Run is running, and has not yet decided between bootstrapping and joining
	storeErr         error // set after a failed save, which leaves the file's content unknown
	onChange         []func()

	// These fields are used only by Run.
	repeats          logrepeat.Filter
	proposerLastSeen time.Time // when the proposer of PromisedProposal last responded to a status request
	rpcTimeout       time.Duration
}

// cachedStatus is the state that callers can read without waiting for disk I/O.
type cachedStatus struct {
	undecided  bool
	clusterID  string
	proposerID string // ID of the node that bootstrapped the cluster; set only if this node is an initial voter
	waitReason string
}

// New returns a Bootstrapper with the state stored in cfg.StateFile. It starts no goroutines. Its
// errors are written for the operator who starts the node.
func New(cfg Config) (*Bootstrapper, error) {
	return newBootstrapper(cfg, fileStore{path: cfg.StateFile})
}

func newBootstrapper(cfg Config, store stateStore) (*Bootstrapper, error) {
	if cfg.ClusterID == nil {
		cfg.ClusterID = func() string { return "" }
	}
	cfg.Log = obs.OrDiscard(cfg.Log)
	if cfg.BootstrapDelayReason == nil {
		cfg.BootstrapDelayReason = func(time.Duration) string { return "" }
	}

	b := &Bootstrapper{
		cfg:        cfg,
		log:        cfg.Log,
		store:      store,
		createdAt:  time.Now(),
		wakeSignal: make(chan struct{}, 1),
		rpcTimeout: minRPCTimeout,
	}

	var err error
	b.durableState, err = store.load()
	if err != nil {
		return nil, err
	}

	b.publishedState.Store(b.durableState.publicState())
	if cfg.OnPeersChange != nil {
		cfg.OnPeersChange(b.wake)
	}
	return b, nil
}

func (s durableState) publicState() *cachedStatus {
	promised := s.PromisedProposal
	isInitialVoter := promised != nil && (s.OwnProposalCommitted || s.JoinedClusterID == promised.ClusterID)
	if isInitialVoter {
		return &cachedStatus{clusterID: promised.ClusterID, proposerID: promised.ProposerID}
	}
	return &cachedStatus{}
}

func (b *Bootstrapper) wake() {
	chanutil.Notify(b.wakeSignal)
}

// OnChange registers a callback for when the result of Undecided or ClusterID changes. The callback
// must not block.
func (b *Bootstrapper) OnChange(callback func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.onChange = append(b.onChange, callback)
}

// Undecided reports whether this node has yet to decide between bootstrapping a cluster and joining
// one.
func (b *Bootstrapper) Undecided() bool { return b.publishedState.Load().undecided }

// ClusterID returns the cluster's ID if this node is one of the initial voters. It returns "" until
// the proposal is committed. It also returns "" on a node that joined later.
func (b *Bootstrapper) ClusterID() string { return b.publishedState.Load().clusterID }

// WaitReason returns a sentence that explains why this node is waiting, or "" if it is not.
func (b *Bootstrapper) WaitReason() string { return b.publishedState.Load().waitReason }

// publishState updates publishedState and runs the OnChange callbacks if needed. The caller must
// hold b.mu.
func (b *Bootstrapper) publishState(waitReason string) {
	old := *b.publishedState.Load()
	status := b.durableState.publicState()
	status.undecided = b.runningUndecided
	status.waitReason = waitReason
	b.publishedState.Store(status)

	if old.undecided != status.undecided || old.clusterID != status.clusterID {
		for _, callback := range b.onChange {
			callback()
		}
	}
}

// saveState writes state to disk and then makes state the current state. The caller must hold b.mu.
//
// The err parameter lets callers pass the results of a durableState method directly, as in
// b.saveState(b.durableState.recordJoin(id)). If err is not nil, saveState saves nothing and returns err.
func (b *Bootstrapper) saveState(state durableState, err error) error {
	if err == nil {
		err = b.storeErr
	}
	if err != nil {
		return err
	}

	if err := b.store.save(state); err != nil {
		b.storeErr = err // after a failed save, the state on disk is unknown: it may be the old or the new one
		b.wake()
		return err
	}
	b.durableState = state
	return nil
}

// SeedNodeIDs returns the IDs of the nodes to contact in order to join the cluster. These are the
// live peers that already belong to a cluster. If this node is an initial voter, the list starts
// with the node that proposed the cluster.
func (b *Bootstrapper) SeedNodeIDs() []string {
	var seeds []string
	proposer := b.publishedState.Load().proposerID
	if proposer != "" && proposer != b.cfg.NodeID {
		seeds = append(seeds, proposer)
	}

	for _, peer := range b.cfg.Peers() {
		isMember := peer.ClusterID != "" && !peer.BootstrapUndecided
		if isMember && peer.Alive && peer.NodeID != proposer {
			seeds = append(seeds, peer.NodeID)
		}
	}
	return seeds
}

// Run blocks until this node has decided to bootstrap a cluster or to join one, and returns the
// cluster's ID. If initialVoters is not empty, the caller must bootstrap Raft with those voters.
// Otherwise, the caller waits for a leader to add this node or to send it log entries.
//
// If the process crashes after a decision has been stored, the next call to Run returns the same
// result. Calls to Run must not overlap. Run returns an error if ctx is done or the state file
// cannot be written.
func (b *Bootstrapper) Run(ctx context.Context) (initialVoters []raft.Server, clusterID string, err error) {
	err = b.startRun()
	defer b.finishRun()

	for err == nil {
		var state durableState
		state, err = b.currentState()
		if err != nil {
			break
		}

		promised := state.PromisedProposal
		if state.OwnProposalCommitted {
			b.log.InfoContext(ctx, "bootstrapping a new cluster",
				obs.Cluster(promised.ClusterID), slog.String("initial_voters", promised.String()))
			return promised.raftServers(), promised.ClusterID, nil
		}
		if state.JoinedClusterID != "" {
			text := "joining an existing cluster"
			if promised != nil {
				text = "cluster bootstrapped with this node as an initial voter"
			}
			b.log.InfoContext(ctx, text, obs.Cluster(state.JoinedClusterID)) //nolint:sloglint // text is one of two constants
			return nil, state.JoinedClusterID, nil
		}

		var waitReason string
		waitReason, err = b.advanceProtocol(ctx, state)
		if waitReason != "" && err == nil {
			b.logWaitReason(ctx, waitReason)
			err = b.waitForChange(ctx)
		}
	}

	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return nil, "", err
}

func (b *Bootstrapper) startRun() (err error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if _, pending := b.durableState.ownPendingProposal(b.cfg.NodeID); pending {
		// The process crashed while this node's own proposal was pending, so abort the proposal.
		// The other nodes need no notification. Any node that promised to accept the proposal polls
		// this node for the proposal's status and will see the abort.
		err = b.saveState(b.durableState.abortOwnProposal(b.cfg.NodeID))
	}

	b.runningUndecided = err == nil && !b.durableState.committedOrJoined()
	b.publishState("")
	b.proposerLastSeen = time.Now()
	return err
}

func (b *Bootstrapper) finishRun() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.runningUndecided = false
	b.publishState("")
}

// currentState returns the current state, and an error if a failed save has made it unreliable.
func (b *Bootstrapper) currentState() (durableState, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.durableState, b.storeErr
}

// logWaitReason publishes the reason for waiting. It logs a new reason immediately and repeats an
// unchanged reason periodically.
func (b *Bootstrapper) logWaitReason(ctx context.Context, waitReason string) {
	b.mu.Lock()
	b.publishState(waitReason)
	b.mu.Unlock()
	if b.repeats.Allow(waitReason) {
		b.log.InfoContext(ctx, "waiting for a cluster", obs.Reason(waitReason))
	}
}

// waitForChange waits for a wake signal or for the jittered retry interval.
func (b *Bootstrapper) waitForChange(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-b.wakeSignal:
		// Wait briefly so that a burst of changes is handled in one pass.
		ctxutil.Sleep(ctx, mathrand.N(retryInterval/10))
	case <-time.After(retryInterval/2 + mathrand.N(retryInterval/2)):
	}
	return ctx.Err()
}

// advanceProtocol takes the next step of the protocol. It returns the reason to wait, or "" if the
// caller should call it again immediately.
func (b *Bootstrapper) advanceProtocol(ctx context.Context, state durableState) (waitReason string, err error) {
	// Check the delay before building the view. If the delay has just ended, the view then includes
	// every peer that was found during the delay.
	delayReason := b.bootstrapDelayReason()
	view := newPeerView(b.cfg, b.cfg.Peers())

	// Join an existing cluster, unless this node has promised to form a different one. A node with a
	// promise can only wait for its outcome. Only a node without one may make a proposal of its own.
	for _, cluster := range view.existingClusterIDs {
		if state.PromisedProposal == nil || state.PromisedProposal.ClusterID == cluster {
			return "", b.joinExisting(cluster)
		}
	}
	if state.PromisedProposal != nil {
		return b.pollProposer(ctx, *state.PromisedProposal)
	}

	if waitReason := cmp.Or(delayReason, view.waitReason(b.cfg)); waitReason != "" {
		return waitReason, nil
	}
	return b.tryPropose(ctx, view.initialVoters)
}

func (b *Bootstrapper) bootstrapDelayReason() string {
	return b.cfg.BootstrapDelayReason(time.Since(b.createdAt))
}

// joinExisting records that this node joins an existing cluster. It does nothing if the node has
// promised to accept a bootstrap proposal for a different cluster. The caller checks for such a
// promise first, but the node may have made one since that check.
func (b *Bootstrapper) joinExisting(cluster string) error {
	b.mu.Lock()
	defer b.mu.Unlock()

	state, err := b.durableState.recordJoin(cluster)
	if err != nil {
		return b.storeErr // the conflicting promise is not an error: Run continues by polling its proposer
	}
	if state.PromisedProposal == nil && b.cfg.ExpectedNodes == 0 {
		b.durableState = state // this node never bootstraps, so nothing needs to be stored
		return b.storeErr
	}
	return b.saveState(state, nil)
}

// pollProposer asks the proposer for the status of a proposal that this node has promised to accept.
func (b *Bootstrapper) pollProposer(ctx context.Context, proposal Proposal) (waitReason string, err error) {
	req := proposalStatusRequest{ProposalNumber: proposal.SequenceNumber, ClusterID: proposal.ClusterID}
	resp, err := peers.CallJSONWithin[proposalStatusReply](ctx, minRPCTimeout, b.cfg.Call,
		proposal.ProposerID, methodProposalStatus, req)
	if err == nil {
		b.proposerLastSeen = time.Now()
		if settled, err := b.settlePromise(proposal, resp.Status); settled {
			return "", err
		}
	}
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	return b.promiseWaitReason(proposal), nil
}

// settlePromise records the outcome of a promised proposal. It returns false if this node must keep
// waiting for that outcome.
func (b *Bootstrapper) settlePromise(proposal Proposal, status proposalStatus) (settled bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case !b.durableState.hasPromised(proposal.ProposerID, proposal.SequenceNumber):
		return true, nil // while the call was in flight, this node's promise was dropped or moved to another proposal
	case status == statusCommitted:
		return true, b.saveState(b.durableState.recordJoin(proposal.ClusterID))
	case status == statusAborted:
		return true, b.saveState(b.durableState.releasePromise(proposal), nil)
	}
	return false, nil
}

func (b *Bootstrapper) promiseWaitReason(proposal Proposal) string {
	reason := "this node has promised to form a cluster with " + proposal.String() +
		" and is waiting for " + proposal.ProposerID + " to bootstrap it"
	if unresponsiveFor := time.Since(b.proposerLastSeen); unresponsiveFor > proposerUnresponsiveWarnAfter {
		reason += ", but that node has not responded for " + unresponsiveFor.Truncate(10*time.Second).String() +
			": start it again; if it is permanently lost and the cluster has never started, " +
			"stop this node, move its data directory aside and start it again"
	}
	return reason
}

// tryPropose makes one attempt to bootstrap a cluster with the given voters. If every voter
// promises to accept the proposal, tryPropose commits the proposal. Otherwise, it aborts the
// proposal.
func (b *Bootstrapper) tryPropose(ctx context.Context, voters []InitialVoter) (waitReason string, err error) {
	// Ask first without storing anything. A promise blocks all other proposals, so it is requested only
	// once every voter is ready.
	others := sliceutil.Filter(voters, func(s InitialVoter) bool { return s.ID != b.cfg.NodeID })
	preVote := preVoteRequest{ProposedVoters: voters, ExpectedNodes: b.cfg.ExpectedNodes}
	waitReason = b.requestVotes(ctx, others, methodCheckReady, preVote)
	if waitReason != "" || ctx.Err() != nil {
		return waitReason, context.Cause(ctx)
	}

	b.mu.Lock()
	if b.durableState.committedOrJoined() || b.durableState.PromisedProposal != nil {
		b.mu.Unlock()
		return "", nil // this node accepted another node's proposal in the meantime
	}
	err = b.saveState(b.durableState.createProposal(b.cfg.NodeID, rand.Text(), voters))
	state := b.durableState
	b.mu.Unlock()
	if err != nil {
		return "", err
	}

	proposal := *state.PromisedProposal
	waitReason = b.requestVotes(ctx, others, methodPromise, proposal)

	b.mu.Lock()
	defer b.mu.Unlock()
	if waitReason != "" || ctx.Err() != nil {
		err = b.saveState(b.durableState.abortOwnProposal(b.cfg.NodeID))
		return waitReason, errors.Join(err, context.Cause(ctx))
	}
	return "", b.saveState(b.durableState.commitOwnProposal(b.cfg.NodeID, proposal.SequenceNumber))
}

// requestVotes sends req to all the given nodes concurrently. It returns "" if they all accept the
// request. Otherwise, it returns a message that lists their errors and rejection reasons.
func (b *Bootstrapper) requestVotes(ctx context.Context, nodes []InitialVoter, method string, req any) (waitReason string) {
	reasons := make([]string, len(nodes))
	start, timeout := time.Now(), b.rpcTimeout
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() {
			reply, err := peers.CallJSONWithin[voteReply](ctx, timeout, b.cfg.Call, node.ID, method, req)
			switch {
			case err != nil:
				reasons[i] = node.ID + " at " + node.Address + " cannot be reached: " + err.Error()
			case !reply.OK:
				reasons[i] = node.ID + " at " + node.Address + " is not ready: " + cmp.Or(reply.RejectReason, "no reason given")
			}
		})
	}
	wg.Wait()

	if time.Since(start) >= timeout {
		b.rpcTimeout = min(2*timeout, maxRPCTimeout)
	}

	reasons = slices.DeleteFunc(reasons, func(s string) bool { return s == "" })
	return strings.Join(reasons, "; ")
}
