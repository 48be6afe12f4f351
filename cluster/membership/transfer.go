package membership

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// Leadership is transferred in these cases:
//   - A client requests the transfer (cluster.Node.TransferLeadership).
//   - The leader is removed.
//   - The leader stops (cluster/lifecycle.go).
//   - The leader is stuck (cluster/stall.go) or has a slow disk (slow_leader.go).
//   - The leader's database is too damaged to send (cluster/snapshot_damage.go).
//
// All cases use the same code to retry. A stopping leader uses shorter timeouts. As a last resort, it
// also accepts a voter that is stopping or has a disk problem.

// Timeouts and retry delays for leadership transfers.
const (
	// resignTargetProbeTimeout is how long a resigning leader waits for the other voters to report
	// their last log index.
	resignTargetProbeTimeout = 250 * time.Millisecond
	// transferTimeout is the time limit for a requested leadership transfer. The cluster accepts no
	// writes during a transfer. newLeaderTimeout is how long to wait afterward for the new leader
	// to become known.
	transferTimeout  = 3 * time.Second
	newLeaderTimeout = 5 * time.Second
	// The delay between attempts doubles from minRetryBackoff to maxRetryBackoff.
	minRetryBackoff = 5 * time.Millisecond
	maxRetryBackoff = 250 * time.Millisecond
)

// ErrNoTransferTarget means that no other voter is able to become the leader.
var ErrNoTransferTarget = job.Errorf(job.Conflict, "no_transfer_target", "no other voter is available to become the leader").
	WithHint("add another node first, or restart one that is down")

// handleTransfer implements cluster.Node.TransferLeadership on the leader.
func (m *Manager) handleTransfer(ctx context.Context, targetID string) (string, error) {
	r, health, err := m.raftAndHealthIfLeader()
	if err != nil {
		return "", err
	}
	if targetID == m.cfg.ID {
		return targetID, nil
	}

	if err := health.awaitFirstPoll(ctx); err != nil {
		return "", err
	}
	release, err := m.lockConfigChanges(ctx)
	if err != nil {
		return "", err
	}
	defer release()
	return m.transferTo(ctx, r, health, targetID)
}

// transferTo transfers leadership to the voter with the given ID. If the ID is "",
// chooseTransferTarget picks the voter. transferTo waits until a new leader is known, and returns
// the new leader's ID. The caller must hold the lock from lockConfigChanges.
func (m *Manager) transferTo(ctx context.Context, r *raft.Raft, health *peerHealth, targetID string) (string, error) {
	choose := func(ctx context.Context) (api.Server, error) {
		if targetID != "" {
			return validateTransferTarget(RaftServers(r), health, targetID)
		}
		const allowUnfit = false
		return m.chooseTransferTarget(ctx, r, PollTimeout, allowUnfit)
	}

	if m.cfg.Handover != nil {
		// Quiescing delays work, so first check that there is a voter to transfer to. The voter is
		// chosen again for each attempt below.
		if _, err := choose(ctx); err != nil {
			return "", err
		}
		resume, err := m.cfg.Handover.Quiesce(ctx)
		if err != nil {
			return "", err
		}
		defer resume()
	}

	transferCtx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	target, err := m.transferWithRetry(transferCtx, r, func() (api.Server, error) { return choose(transferCtx) })
	if target.ID == "" { // no transfer was attempted
		return "", err
	}
	// A transfer that failed or timed out may still have taken effect, so wait for the outcome anyway.
	if err != nil {
		m.log.WarnContext(ctx, "leadership transfer failed", obs.PeerNode(target.ID), obs.Err(err))
	}

	awaitCtx, cancel := context.WithTimeout(ctx, newLeaderTimeout)
	defer cancel()
	leader := m.AwaitOtherLeader(awaitCtx, r)
	switch {
	case leader != "":
		return leader, nil
	case ctx.Err() != nil:
		return "", context.Cause(ctx)
	case r.State() == raft.Leader:
		return "", job.Errorf(job.Unavailable, "transfer_failed", "node %s did not take over as leader", target.ID).
			WithHint("node %s is still the leader; try again", m.cfg.ID)
	}
	return "", job.Errorf(job.Unavailable, "transfer_failed",
		"leadership was transferred to node %s, but no leader has been elected yet", target.ID).
		WithHint("check again in a few seconds")
}

// TransferToAnyVoter transfers leadership to any voter that can take it. It is called when this node is
// stopping or stuck.
func (m *Manager) TransferToAnyVoter(ctx context.Context, r *raft.Raft) error {
	_, err := m.transferWithRetry(ctx, r, func() (api.Server, error) {
		const allowUnfit = true
		return m.chooseTransferTarget(ctx, r, resignTargetProbeTimeout, allowUnfit)
	})
	return err
}

// transferWithRetry transfers leadership to the voter that the "choose" function selects. It
// returns the last voter that it tried.
//
// A transfer can fail while the voter is catching up or Raft is restarting replication to it, so failed
// transfers are retried until ctx is done. If an attempt fails but this node is no longer the leader, the
// transfer counts as successful.
func (m *Manager) transferWithRetry(ctx context.Context, r *raft.Raft, choose func() (api.Server, error)) (target api.Server, _ error) {
	for pause := minRetryBackoff; ; pause = min(2*pause, maxRetryBackoff) {
		next, err := choose()
		if err != nil {
			return target, err
		}
		target = next

		err = m.cfg.TransferGuard.Transfer(ctx, r, raft.ServerID(target.ID), raft.ServerAddress(target.Address))
		switch {
		case err == nil, r.State() != raft.Leader:
			return target, nil
		case ctx.Err() != nil:
			return target, err
		}

		if pause == minRetryBackoff { // log only the first failure
			m.log.WarnContext(ctx, "leadership transfer failed; retrying", obs.PeerNode(target.ID), obs.Err(err))
		}
		if !ctxutil.Sleep(ctx, pause) {
			return target, err
		}
	}
}

// AwaitOtherLeader waits until another node is the leader and returns its ID. It returns "" if ctx
// is done or this node is the leader.
func (m *Manager) AwaitOtherLeader(ctx context.Context, r *raft.Raft) string {
	for {
		leader, changed := m.node.CurrentLeader()
		switch {
		case leader != "" && leader != m.cfg.ID:
			return leader
		case r.State() == raft.Leader:
			return ""
		}

		if !chanutil.Wait(ctx, changed) {
			return ""
		}
	}
}

// validateTransferTarget checks that server id is a live voter.
func validateTransferTarget(conf []api.Server, health *peerHealth, id string) (api.Server, error) {
	server, isMember := FindServer(conf, id)
	switch {
	case !isMember:
		return server, memberNotFoundError(id)
	case !server.Voter:
		return server, job.Errorf(job.Conflict, "not_a_voter", "node %s is still catching up and cannot become the leader", id).
			WithHint("wait until it is a voter, or specify another node")
	case !health.alive(id):
		return server, job.Errorf(job.Conflict, "member_unreachable", "node %s is not responding and cannot become the leader", id).
			WithHint("specify another node, or omit the node to choose the most up-to-date one")
	}
	return server, nil
}

// chooseTransferTarget picks the voter that should become the next leader. The choice is not left
// to Raft, because Raft could pick a dead node.
//
// A voter is skipped if it does not respond within the time limit, or if its write path is stuck.
// The remaining voters are ranked in this order:
//   - Healthy voters.
//   - Voters that are draining (moving their agents to other nodes) or have a slow disk.
//   - Voters that are stopping or have a disk problem. These are skipped unless allowUnfit is set.
//
// Within the best rank, the voter with the longest log is chosen.
func (m *Manager) chooseTransferTarget(ctx context.Context, r *raft.Raft, limit time.Duration, allowUnfit bool) (api.Server, error) {
	if m.cfg.Peers == nil {
		return api.Server{}, ErrNoTransferTarget
	}

	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	const unfit, impaired, healthy = 0, 1, 2
	rank := func(f Follower) int {
		switch {
		case f.LastReport.Stopping, f.LastReport.DiskProblem != "":
			return unfit
		case f.LastReport.Draining, f.LastReport.DiskSpeed.Slow:
			return impaired
		}
		return healthy
	}

	candidates := slices.DeleteFunc(m.PollAll(ctx, r), func(f Follower) bool {
		canLead := f.Voter && f.LastReport.RaftState == "follower" && f.LastReport.StallCause == ""
		isFitEnough := allowUnfit || rank(f) != unfit
		return !canLead || !isFitEnough
	})
	if len(candidates) == 0 {
		return api.Server{}, ErrNoTransferTarget
	}

	return slices.MaxFunc(candidates, func(a, b Follower) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.LastReport.LastLogIndex, b.LastReport.LastLogIndex))
	}).Server, nil
}
