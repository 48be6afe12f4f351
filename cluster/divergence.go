package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cluster/internal/peers"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

const (
	// methodGetDigest is the RPC that returns a node's latest digest at or before a given log
	// index.
	methodGetDigest = "cluster.digest"
	// methodGetVoters returns the IDs of the voters in a node's Raft configuration.
	methodGetVoters = "cluster.voters"
	// methodVerificationResult is the RPC that sends a node the state hashes from a cluster
	// verification.
	methodVerificationResult = "cluster.verified"
)

const (
	// digestCompareInterval is how often a node compares its digest while entries are being applied.
	digestCompareInterval = 250 * time.Millisecond
	// noMajorityRoundsBeforeAlarm is the number of comparisons in a row that must end without a
	// majority before the alarm is raised. One such comparison is not enough, because a lagging
	// voter can also cause this result.
	noMajorityRoundsBeforeAlarm = 8
)

// inconsistentRowsChecksum is used in place of a node's hash if the node's rows are inconsistent.
// This value never counts as the majority hash, however many nodes have it.
const inconsistentRowsChecksum = "inconsistent"

// checksumComparison holds the checksum of each node's state at one log entry, by node ID.
type checksumComparison struct {
	Index          uint64            `json:"index"`
	ChecksumByNode map[string]string `json:"sums"`
}

// majorityChecksum returns the checksum that more than half of all voters have, or "" if there is
// none.
//
// When nodes disagree, a single voter is never a majority. For example, the result is "" if the
// cluster's only voter disagrees with a non-voter.
func (c checksumComparison) majorityChecksum(voters []string) string {
	need := len(voters)/2 + 1
	if !c.unanimous() {
		need = max(need, 2)
	}

	votes := map[string]int{}
	for _, id := range voters {
		if sum := c.ChecksumByNode[id]; sum != "" && sum != inconsistentRowsChecksum {
			votes[sum]++
			if votes[sum] >= need {
				return sum
			}
		}
	}
	return ""
}

// outvotedNodes returns the sorted IDs of the nodes that differ from a majority of the voters.
func (c checksumComparison) outvotedNodes(voters []string) (ids []string) {
	majority := c.majorityChecksum(voters)
	for _, id := range slices.Sorted(maps.Keys(c.ChecksumByNode)) {
		if majority != "" && c.ChecksumByNode[id] != majority {
			ids = append(ids, id)
		}
	}
	return ids
}

func (c checksumComparison) unanimous() bool {
	return len(slices.Compact(slices.Sorted(maps.Values(c.ChecksumByNode)))) <= 1
}

// String lists the checksums for logs and alarms.
func (c checksumComparison) String() string {
	var sums []string
	for _, id := range slices.Sorted(maps.Keys(c.ChecksumByNode)) {
		sums = append(sums, fmt.Sprintf("%s has %.16s", id, c.ChecksumByNode[id]))
	}
	return fmt.Sprintf("at log index %d, %s", c.Index, strings.Join(sums, ", "))
}

// divergenceDetector checks whether this node's state differs from that of the voters. Each node
// checks itself, so the leader is treated like any other node. See
// docs/decisions/0027-replica-digest.md.
type divergenceDetector struct {
	nodeDeps
	resyncOnce sync.Once

	mu sync.Mutex
	// digestAlarm and verifyAlarm each describe a difference between the nodes' data for which no
	// majority agrees on the correct state. Each is "" if there is no such difference.
	//
	// Comparing digests sets digestAlarm, and a full verification sets verifyAlarm. They are
	// separate because rows can differ even if the digests match. Matching digests therefore must
	// not clear verifyAlarm.
	digestAlarm, verifyAlarm string
}

type digestReply struct {
	ClusterID string     `json:"cluster"`
	Digest    fsm.Digest `json:"digest"`
}

func (d *divergenceDetector) handlers() map[string]Handler {
	return map[string]Handler{
		methodGetDigest: peers.JSONHandler(func(_ context.Context, _ string, index uint64) (digestReply, error) {
			if d.cfg.Machine.HasCorruptSnapshot() {
				// Return no digest, because this node's database came from a corrupt snapshot. This
				// node and the snapshot's sender could have the same wrong digest, and together
				// they would outvote the only intact node.
				return digestReply{}, nil
			}
			return digestReply{Digest: d.cfg.Machine.Digest(index), ClusterID: d.cfg.Machine.ClusterID()}, nil
		}),
		methodGetVoters: peers.JSONHandler(func(context.Context, string, struct{}) ([]string, error) {
			return d.node.voterIDs(), nil
		}),
		methodVerificationResult: peers.JSONHandler(func(ctx context.Context, _ string, c checksumComparison) (struct{}, error) {
			d.handleVerification(ctx, c)
			return struct{}{}, nil
		}),
	}
}

// fetchVotersFromLeader asks the leader for the IDs of the voters. The leader's list is preferred
// because a diverged node may also have a wrong list of voters. If this node is the leader or gets
// no response, fetchVotersFromLeader returns the local list.
func (d *divergenceDetector) fetchVotersFromLeader(ctx context.Context) []string {
	leader := d.node.Leader()
	if leader != "" && leader != d.cfg.ID {
		ids, err := peers.CallJSONWithin[[]string](ctx, membership.PollTimeout, d.cfg.Peers, leader, methodGetVoters, nil)
		if err == nil && len(ids) > 0 {
			return ids
		}
	}
	return d.node.voterIDs()
}

// run periodically compares this node's digest with those of the voters, until ctx is cancelled.
// Once the voters have confirmed the latest digest, it sends no requests until the digest changes.
func (d *divergenceDetector) run(ctx context.Context) {
	var confirmed fsm.Digest
	var disputes int         // consecutive comparisons without a majority
	var disputedIndex uint64 // log index of the latest comparison that had no majority
	for ctxutil.Tick(ctx, digestCompareInterval) {
		latest := d.cfg.Machine.Digest(math.MaxUint64)
		if latest.Index == 0 || latest == confirmed {
			continue
		}

		voters := d.fetchVotersFromLeader(ctx)
		comparison := d.compareDigests(ctx, voters, latest.Index)
		own := comparison.ChecksumByNode[d.cfg.ID]
		majority := comparison.majorityChecksum(voters)
		switch {
		case own == "": // nothing could be compared
		case majority == "" && !comparison.unanimous():
			disputedIndex = comparison.Index
			disputes++
			if disputes >= noMajorityRoundsBeforeAlarm {
				d.raiseAlarm(&d.digestAlarm, "the results of applying the log differ "+comparison.String())
			}
		case majority == "": // too few voters responded
		case majority == own && comparison.Index < disputedIndex: // agreement on an earlier entry does not settle the dispute
		case majority != own:
			d.stopForResync("the results of applying the log differ " + comparison.String())
		default:
			disputes = 0
			d.clearAlarm(&d.digestAlarm)
			if comparison.Index == latest.Index {
				confirmed = latest
			}
		}
	}
}

// compareDigests compares this node's digest with the voters' digests. The nodes may have applied
// different numbers of entries, so it chooses one log entry at or before the given index, and
// returns the digests at that entry.
//
// If a voter's digest differs from this node's, it chooses the earliest entry with a known
// difference. Otherwise, it chooses the latest entry that a majority has applied.
func (d *divergenceDetector) compareDigests(ctx context.Context, voters []string, index uint64) checksumComparison {
	replies := d.fetchDigests(ctx, voters, index)
	var agreed, differing []uint64
	for _, remote := range replies {
		local := d.cfg.Machine.Digest(remote.Index)
		switch {
		case local == remote:
			agreed = append(agreed, remote.Index)
		case sameLogPosition(local, remote):
			differing = append(differing, remote.Index)
		}
	}

	if len(differing) > 0 {
		index = slices.Min(differing)
		replies = d.fetchDigests(ctx, voters, index)
	} else if need := len(voters)/2 + 1; len(agreed) >= need {
		// A majority has reached the lowest of the "need" highest indexes.
		slices.Sort(agreed)
		index = agreed[len(agreed)-need]
	}

	// Read this node's digest after fetching the other digests. A snapshot may have replaced this
	// node's state while the requests were in flight.
	local := d.cfg.Machine.Digest(index)
	comparison := checksumComparison{Index: index, ChecksumByNode: map[string]string{}}
	if local.Index != index { // this node has no digest for the chosen entry, so nothing can be compared
		return comparison
	}

	replies[d.cfg.ID] = local
	for id, remote := range replies {
		if remote.Index > index && remote == d.cfg.Machine.Digest(remote.Index) {
			remote = local // this voter matches at a later entry, so it must also have matched at the chosen entry
		}
		if sameLogPosition(local, remote) {
			comparison.ChecksumByNode[id] = fmt.Sprintf("%016x", remote.Sum)
		}
	}
	return comparison
}

// sameLogPosition reports whether two digests cover the same log entries and can therefore be
// compared. Equal indexes are not enough:
//   - The terms must match. After a restore that never reached a majority, the node that ran the
//     restore has different entries at the same indexes.
//   - The origins must match (see fsm.TermSpan). Different origins mean that the logs have forked.
//     Comparing such digests could make a node resynchronize, and destroy the only copy of its
//     entries.
func sameLogPosition(a, b fsm.Digest) bool {
	return a.Index == b.Index && a.Term == b.Term && a.Origin == b.Origin
}

// fetchDigests returns each voter's latest digest at or before index. It omits a voter that has no
// such digest, does not respond, or belongs to another cluster.
func (d *divergenceDetector) fetchDigests(ctx context.Context, voters []string, index uint64) map[string]fsm.Digest {
	digests := map[string]fsm.Digest{}
	if own := d.cfg.Machine.Digest(index); own.Index != 0 && slices.Contains(voters, d.cfg.ID) {
		digests[d.cfg.ID] = own
	}

	others := d.node.withoutSelf(slices.Clone(voters))
	for reply := range callEach[digestReply](ctx, d.node, membership.PollTimeout, others, methodGetDigest, index) {
		if reply.err == nil && reply.value.ClusterID == d.cfg.Machine.ClusterID() && reply.value.Digest.Index != 0 {
			digests[reply.id] = reply.value.Digest
		}
	}
	return digests
}

// broadcastVerification sends the result of a verification to every node that took part, and
// returns the IDs of the nodes that must resynchronize. This node handles the result last, because
// the result may cause it to stop.
func (d *divergenceDetector) broadcastVerification(ctx context.Context, verification *api.Verification) (outvoted []string) {
	comparison := checksumComparison{Index: verification.Index, ChecksumByNode: maps.Clone(verification.Hashes)}
	for id := range verification.Inconsistencies {
		comparison.ChecksumByNode[id] = inconsistentRowsChecksum
	}

	outvoted = comparison.outvotedNodes(d.fetchVotersFromLeader(ctx))
	ctx = context.WithoutCancel(ctx)
	others := d.node.withoutSelf(slices.Collect(maps.Keys(comparison.ChecksumByNode)))
	for reply := range callEach[struct{}](ctx, d.node, listMembersTimeout, others, methodVerificationResult, comparison) {
		if reply.err != nil {
			d.log.WarnContext(ctx, "a node did not acknowledge the result of a verification",
				obs.PeerNode(reply.id), obs.Err(reply.err))
		}
	}

	d.handleVerification(ctx, comparison)
	return outvoted
}

// handleVerification acts on the hashes that a verification has collected.
func (d *divergenceDetector) handleVerification(ctx context.Context, comparison checksumComparison) {
	// Look up this node's hash again. If it differs from the hash in comparison, the node has been
	// resynchronized in the meantime, and the verification no longer applies.
	ctx, cancel := context.WithTimeout(ctx, membership.PollTimeout)
	defer cancel()
	resp, err := d.node.serveStateHash(ctx, d.cfg.ID, comparison.Index)
	localHash := resp.Hash
	if integrity.IsInconsistent(err) {
		localHash = inconsistentRowsChecksum
	}

	if localHash == "" || localHash != comparison.ChecksumByNode[d.cfg.ID] {
		return
	}

	majority := comparison.majorityChecksum(d.fetchVotersFromLeader(ctx))
	switch {
	case majority == localHash:
		d.clearAlarm(&d.verifyAlarm)
	case majority != "":
		d.stopForResync("rows differ " + comparison.String())
	case !comparison.unanimous():
		d.raiseAlarm(&d.verifyAlarm, "rows differ "+comparison.String())
	}
}

// stopForResync stops the node so that it can replace its diverged state. At its next start, the
// node moves its database to a quarantine directory and fetches the state from the leader. Its
// voting is restricted until it has caught up. See resetForResync and vote_floor.go.
//
// If this node is the leader, it stops without transferring leadership. A diverged leader must not
// make any more decisions.
func (d *divergenceDetector) stopForResync(reason string) {
	d.resyncOnce.Do(func() {
		d.log.Error("this node has diverged from the majority; stopping to quarantine its database and resynchronize",
			obs.Reason(reason))
		// A backup may still start before the node stops. The alarm marks that backup as diverged.
		d.cfg.Machine.SetDivergenceAlarm(true)

		// If this write fails, the log store stops the node, so the error needs no handling here.
		if d.node.logStore.SetUint64(logstore.KeyDiscardDatabase, 1) != nil {
			return
		}
		if n, err := d.node.logStore.Uint64OrZero(logstore.KeyResyncCount); err == nil {
			_ = d.node.logStore.SetUint64(logstore.KeyResyncCount, n+1)
		}
		d.node.lifecycle.fail(fmt.Errorf("this node has diverged from the majority (%s); %w", reason, ErrRestartToResync))
	})
}

// raiseAlarm sets alarm, which points to d.digestAlarm or d.verifyAlarm. An alarm that is already
// raised keeps its first reason.
func (d *divergenceDetector) raiseAlarm(alarm *string, reason string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if *alarm == "" {
		*alarm = reason
		d.cfg.Machine.SetDivergenceAlarm(true)
		d.log.Error("replicas have diverged and no copy of the data is shared by a majority of the voters; all databases are kept",
			obs.Reason(reason))
	}
}

func (d *divergenceDetector) clearAlarm(alarm *string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if *alarm != "" {
		d.log.Info("the divergence alarm is cleared because a majority of the voters have the same data as this node",
			obs.PreviousValue(*alarm))
		*alarm = ""
		d.cfg.Machine.SetDivergenceAlarm(d.digestAlarm != "" || d.verifyAlarm != "")
	}
}

// alarmReason describes a divergence that no majority can resolve. It returns "" if there is none.
func (d *divergenceDetector) alarmReason() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.cfg.Machine.HasCorruptSnapshot() {
		return cmp.Or(d.digestAlarm, d.verifyAlarm, "this node received a corrupt database from the leader")
	}
	return cmp.Or(d.digestAlarm, d.verifyAlarm)
}
