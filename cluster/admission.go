package cluster

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/obs"
)

// Raft never slows down a leader. Under sustained load, a slightly slower follower falls further
// and further behind. Once the log has been compacted, that follower needs a snapshot, and it falls
// behind again during the transfer. The leader therefore rejects new jobs while a live follower
// lags too far. Jobs that were already accepted are still dispatched, finished and cancelled.
//
// Throttling is meant for followers that need a short time to catch up. The leader does not wait
// for a follower that is shutting down, has stalled or is permanently too slow.

// errFollowersLagging rejects new jobs while a follower is too far behind.
var errFollowersLagging = job.Errorf(job.Overloaded, "overloaded", "the cluster is rejecting new jobs until all nodes have caught up with the leader").
	WithHint("try again in a second")

// errProposalBacklog rejects new jobs while commands wait too long in the leader's own queue.
var errProposalBacklog = job.Errorf(job.Overloaded, "overloaded", "the leader is rejecting new jobs because writes are waiting too long in its queue").
	WithHint("try again in a second; if this persists, check the leader's CPU and the disk latency of all nodes")

// errMemoryFull rejects commands that create work while the leader is at its memory limit.
var errMemoryFull = job.Errorf(job.Overloaded, "memory_full", "the leader is temporarily out of memory for new jobs").
	WithHint("try again in a second; --memory sets the node's memory limit")

const (
	// admissionCheckInterval is how often the leader checks its followers.
	admissionCheckInterval = 250 * time.Millisecond
	// lagTrendSamples is the number of checks used to decide whether a follower is catching up. The
	// follower's lag must shrink between the first and the last of those checks.
	lagTrendSamples = 4
	// minLagLimitBytes and minLagLimitEntries are lower bounds for the lag limits.
	minLagLimitBytes, minLagLimitEntries = 1 << 20, 256
	// followerStallTimeout is how long a lagging follower may make no progress before the leader
	// stops waiting for it.
	followerStallTimeout = membership.LivenessTimeout
	// maxThrottleDuration is the longest time that new jobs are rejected because of one follower.
	// After this time, the leader ignores the follower's lag until the follower has caught up. The
	// follower may need a snapshot to do so.
	maxThrottleDuration = 10 * time.Second
	// Throttling starts when commands wait in the proposer's queue for longer than
	// queueDelayStartThrottle, and stops when the delay falls below queueDelayStopThrottle.
	queueDelayStartThrottle, queueDelayStopThrottle = 2 * time.Second, 500 * time.Millisecond
	// maxLogSamples is the number of log samples that are kept. A lookup for an earlier time or log
	// index than they cover returns the oldest sample.
	maxLogSamples = 2400
)

// admissionControl decides whether the leader accepts new jobs. Its atomic fields are safe for
// concurrent use. Only the goroutine of runAdmissionChecks may use the other mutable fields.
type admissionControl struct {
	nodeDeps
	throttlingNewJobs atomic.Bool
	// throttledByOwnQueue is set if throttling is due to the leader's own queue.
	throttledByOwnQueue atomic.Bool
	// quorumDiskLevelByOwnLevel maps each possible disk level of the leader to the cluster's
	// resulting disk level. The periodic check precomputes all entries from the followers' reports.
	// If the leader's disk fills up between two checks, the leader can look up the cluster's new
	// level immediately.
	quorumDiskLevelByOwnLevel [disk.Full + 1]atomic.Int32
	unmeasuredWrites          unmeasuredWrites

	logSamples            []logPositionSample // oldest first
	progressByFollower    map[string]*followerProgress
	throttleReason        string
	newlyTooSlowFollowers []string // followers that became tooSlowToWaitFor in the latest check
}

// logPositionSample records the leader's log position and counters at one point in time.
type logPositionSample struct {
	at                  time.Time
	lastIndex           uint64 // index of the newest entry
	totalLogBytes       int64  // bytes written to the log since the node started
	totalQueuedCommands uint64 // total number of commands added to the proposer's queue

	finishedWriteBytes int64 // value of unmeasuredWrites.finishedBytes when the sample was taken
}

// lagToLimitRatio is a follower's lag divided by the allowed lag (see followerLagLimits). A value above 1
// means that the follower is too far behind.
type lagToLimitRatio float64

// followerLagLimits specifies how far a follower may lag before the leader throttles new jobs. Throttling
// continues until the lag has fallen to half of these limits.
type followerLagLimits struct {
	maxLagEntries, maxLagBytes float64
	catchUpGrace               time.Duration // time that a lagging follower has to catch up
}

func newAdmissionControl(deps nodeDeps) *admissionControl {
	a := &admissionControl{nodeDeps: deps, progressByFollower: map[string]*followerProgress{}}
	a.resetLeaderState(disk.UnlimitedWriteAllowance)
	return a
}

// resetLeaderState discards the state that was collected while this node was the leader. The
// allowance argument is the number of bytes that may be written to this node's own disk.
func (a *admissionControl) resetLeaderState(allowance disk.WriteAllowance) {
	a.unmeasuredWrites.diskAllowance.Store(&allowance) // use this node's allowance until the followers report theirs
	a.unmeasuredWrites.measuredBytes.Store(a.unmeasuredWrites.finishedBytes.Load())
	a.throttlingNewJobs.Store(false)
	for own := range disk.Full + 1 {
		a.quorumDiskLevelByOwnLevel[own].Store(int32(own)) // until the followers report their disk levels, assume that the quorum's level equals this node's
	}
	a.logSamples, a.throttleReason = nil, ""
	clear(a.progressByFollower)
}

// addLogSample appends s and drops the oldest sample if the history is full.
func (a *admissionControl) addLogSample(s logPositionSample) {
	if len(a.logSamples) == maxLogSamples {
		copy(a.logSamples, a.logSamples[1:])
		a.logSamples = a.logSamples[:maxLogSamples-1]
	}
	a.logSamples = append(a.logSamples, s)
}

// sampleAtTime estimates the state of the log at time t.
func (a *admissionControl) sampleAtTime(t time.Time) logPositionSample {
	for i := len(a.logSamples) - 1; i > 0; i-- {
		if !a.logSamples[i-1].at.After(t) {
			return interpolateSample(a.logSamples[i-1], a.logSamples[i], float64(t.Sub(a.logSamples[i-1].at))/float64(a.logSamples[i].at.Sub(a.logSamples[i-1].at)))
		}
	}
	return a.logSamples[0]
}

// sampleAtIndex returns a logPositionSample for the moment when the log ended at the given index. It
// interpolates between the recorded samples.
func (a *admissionControl) sampleAtIndex(index uint64) logPositionSample {
	for i := len(a.logSamples) - 1; i > 0; i-- {
		if x, y := a.logSamples[i-1], a.logSamples[i]; x.lastIndex <= index {
			if y.lastIndex <= x.lastIndex {
				return y
			}
			return interpolateSample(x, y, float64(index-x.lastIndex)/float64(y.lastIndex-x.lastIndex))
		}
	}
	return a.logSamples[0]
}

// interpolateSample interpolates linearly between x and y. The share argument is the position
// between them: 0 selects x, and 1 selects y.
func interpolateSample(x, y logPositionSample, share float64) logPositionSample {
	share = min(max(share, 0), 1)
	return logPositionSample{
		lastIndex:     x.lastIndex + uint64(share*float64(y.lastIndex-x.lastIndex)),
		totalLogBytes: x.totalLogBytes + int64(share*float64(y.totalLogBytes-x.totalLogBytes)),
	}
}

// followerLag returns the follower's lag at the time of its last status report.
func (a *admissionControl) followerLag(f *membership.Follower, l followerLagLimits) lagToLimitRatio {
	then := a.sampleAtTime(f.LastContact)
	if f.LastReport.AppliedIndex >= then.lastIndex {
		return 0
	}
	entries, size := float64(then.lastIndex-f.LastReport.AppliedIndex), float64(then.totalLogBytes-a.sampleAtIndex(f.LastReport.AppliedIndex).totalLogBytes)
	return lagToLimitRatio(max(entries/l.maxLagEntries, size/l.maxLagBytes))
}

// updateThrottle decides whether to reject new jobs. It does so if a follower lags too far behind,
// or if commands wait too long in the proposer's queue. The caller passes the latest log sample and
// the number of queued commands.
func (a *admissionControl) updateThrottle(now logPositionSample, queued uint64, others []membership.Follower, l followerLagLimits) {
	a.addLogSample(now)
	a.newlyTooSlowFollowers = a.newlyTooSlowFollowers[:0]
	reason := a.slowFollowerReason(now.at, others, l)
	backlog := reason == "" && a.proposalQueueDelayed(now, queued)
	a.throttledByOwnQueue.Store(backlog)
	if backlog {
		reason = "commands are waiting too long in the leader's queue"
	}
	a.throttleReason = reason
	a.throttlingNewJobs.Store(reason != "")
}

// slowFollowerReason checks whether a follower lags so far behind that the leader must throttle new
// jobs. It returns a message that names the follower, or "" if there is none.
func (a *admissionControl) slowFollowerReason(now time.Time, others []membership.Follower, l followerLagLimits) (reason string) {
	for id := range a.progressByFollower {
		if !hasFollower(others, id) {
			delete(a.progressByFollower, id)
		}
	}
	for i := range others {
		f := &others[i]
		if !f.Alive || f.LastContact.IsZero() || f.LastReport.SnapshotProgress != nil || f.LastReport.Stopping {
			// Do not reject new jobs because of this follower. A follower that is receiving a
			// snapshot can catch up later, because the leader retains the log entries that follow
			// the snapshot. A follower that is dead or stopping must not delay the cluster.
			delete(a.progressByFollower, f.ID)
			continue
		}
		p := a.progressByFollower[f.ID]
		if p == nil {
			p = &followerProgress{lastProgressAt: now}
			a.progressByFollower[f.ID] = p
		}
		if p.updateAndShouldThrottle(now, f.LastReport.AppliedIndex, a.followerLag(f, l), a.throttlingNewJobs.Load(), l.catchUpGrace) {
			reason = "node " + f.ID + " is too far behind the leader"
		} else if p.tooSlowToWaitFor && !p.tooSlowWarningLogged {
			p.tooSlowWarningLogged = true
			a.newlyTooSlowFollowers = append(a.newlyTooSlowFollowers, f.ID)
		}
	}
	return reason
}

// followerProgress tracks how well a follower keeps up with the leader.
type followerProgress struct {
	recentLags           []lagToLimitRatio // oldest first
	appliedIndex         uint64
	lastProgressAt       time.Time // the last time that appliedIndex changed or the follower was fully caught up
	throttlingSince      time.Time // when throttling for this follower started, or zero
	tooSlowToWaitFor     bool      // set once throttling has lasted maxThrottleDuration without success
	tooSlowWarningLogged bool
}

// updateAndShouldThrottle records a follower's current lag. It reports whether the leader should
// reject new jobs so that the follower can catch up.
func (p *followerProgress) updateAndShouldThrottle(now time.Time, applied uint64, lag lagToLimitRatio, throttling bool, grace time.Duration) bool {
	p.recentLags = append(p.recentLags, lag)
	if len(p.recentLags) > lagTrendSamples+1 {
		p.recentLags = p.recentLags[1:]
	}
	if applied != p.appliedIndex || lag == 0 {
		p.appliedIndex, p.lastProgressAt = applied, now
	}
	high := lagToLimitRatio(1)
	if throttling || p.tooSlowToWaitFor {
		high = 0.5
	}
	switch {
	case lag <= high:
		p.throttlingSince, p.tooSlowToWaitFor, p.tooSlowWarningLogged = time.Time{}, false, false
		return false
	case p.tooSlowToWaitFor:
		return false
	case now.Sub(p.lastProgressAt) >= followerStallTimeout, !throttling && isCatchingUp(p.recentLags, grace):
		p.throttlingSince = time.Time{}
		return false
	case p.throttlingSince.IsZero():
		p.throttlingSince = now
	}
	p.tooSlowToWaitFor = now.Sub(p.throttlingSince) >= maxThrottleDuration
	return !p.tooSlowToWaitFor
}

func hasFollower(others []membership.Follower, id string) bool {
	return slices.ContainsFunc(others, func(f membership.Follower) bool { return f.ID == id })
}

// isCatchingUp reports whether a follower's lag is shrinking fast enough. At the rate shown by the
// past samples, the lag must reach zero within half of the grace period.
func isCatchingUp(past []lagToLimitRatio, grace time.Duration) bool {
	if len(past) <= lagTrendSamples {
		return true // too few samples to judge
	}
	now := past[len(past)-1]
	return past[0]-now >= now*lagToLimitRatio(float64(lagTrendSamples*admissionCheckInterval)/float64(grace/2))
}

// proposalQueueDelayed reports whether the oldest queued command has waited longer than the allowed
// delay.
func (a *admissionControl) proposalQueueDelayed(now logPositionSample, queued uint64) bool {
	maxDelay := queueDelayStartThrottle
	if a.throttlingNewJobs.Load() {
		maxDelay = queueDelayStopThrottle
	}
	i := len(a.logSamples) - 1 - int(maxDelay/admissionCheckInterval)
	return i >= 0 && queued > 0 && now.totalQueuedCommands-queued < a.logSamples[i].totalQueuedCommands
}

// currentLagLimits returns how far a follower may lag before the leader throttles new jobs. A
// follower may lag by half of the log that is retained after a snapshot. The two samples provide
// the average entry size, which is used to convert bytes to entries.
func (a *admissionControl) currentLagLimits(s logPositionSample, first logPositionSample) followerLagLimits {
	average := int64(1)
	if s.lastIndex > first.lastIndex {
		average = max((s.totalLogBytes-first.totalLogBytes)/int64(s.lastIndex-first.lastIndex), 1) //nolint:gosec // positive
	}
	retainedEntries := min(float64(a.cfg.TrailingLogs), float64(a.cfg.SnapshotThresholdBytes/2/average))
	return followerLagLimits{
		maxLagEntries: max(retainedEntries/2, minLagLimitEntries),
		maxLagBytes:   max(float64(a.cfg.SnapshotThresholdBytes)/4, minLagLimitBytes),
		catchUpGrace:  a.cfg.SnapshotLogRetention,
	}
}

// runAdmissionChecks periodically updates throttling and disk limits while this node is the leader.
// It returns when ctx is cancelled.
func (a *admissionControl) runAdmissionChecks(ctx context.Context) {
	tick := time.NewTicker(admissionCheckInterval)
	defer tick.Stop()
	a.unmeasuredWrites.diskAllowance.Store(new(a.cfg.DiskAllowance()))
	for {
		select {
		case <-ctx.Done():
			a.resetLeaderState(a.cfg.DiskAllowance())
			return
		case <-tick.C:
		}
		if a.node.activeLeaderTerm.Load() == 0 {
			a.resetLeaderState(a.cfg.DiskAllowance())
			continue
		}
		before := a.throttleReason
		now := logPositionSample{at: time.Now(), lastIndex: a.node.applier.LastCommandIndex(), totalLogBytes: a.node.logStore.TotalBytesWritten(), finishedWriteBytes: a.unmeasuredWrites.finishedBytes.Load()}
		var queued uint64
		now.totalQueuedCommands, queued = a.node.proposer.QueueStats()
		first := now
		if len(a.logSamples) > 0 {
			first = a.logSamples[0]
		}
		followers := a.node.membership.Followers()
		for own := range disk.Full + 1 {
			a.quorumDiskLevelByOwnLevel[own].Store(int32(quorumDiskLevel(own, followers)))
		}
		a.unmeasuredWrites.diskAllowance.Store(new(quorumDiskAllowance(a.cfg.DiskAllowance(), followers)))
		if i := len(a.logSamples) - int(diskMeasurementDelay/admissionCheckInterval); i >= 0 {
			a.unmeasuredWrites.measuredBytes.Store(a.logSamples[i].finishedWriteBytes)
		}
		a.updateThrottle(now, queued, followers, a.currentLagLimits(now, first))
		for _, id := range a.newlyTooSlowFollowers {
			a.log.WarnContext(ctx, "a follower is too slow; the leader will not wait for it until it has caught up", obs.PeerNode(id), obs.Elapsed(maxThrottleDuration))
		}
		switch {
		case a.throttleReason != "" && before == "":
			a.metrics.throttled.Set(1)
			a.log.WarnContext(ctx, "rejecting new jobs because the cluster is overloaded", obs.Reason(a.throttleReason))
		case a.throttleReason == "" && before != "":
			a.metrics.throttled.Set(0)
			a.log.InfoContext(ctx, "accepting new jobs again", slog.Int64("rejected", a.metrics.rejectedSinceThrottle.Swap(0)))
		}
	}
}

// commandFilter rejects commands before they are proposed. Followers use the zero value, which is skipped.
type commandFilter struct {
	machine          Machine
	newWorkRejection *job.Error // rejects commands that create work; nil if they are accepted
	// olderClusterSchema is the cluster's schema version if it is older than this node's, and zero
	// otherwise.
	olderClusterSchema int
	diskLow, diskFull  bool
	// limitPayloadSize is true if large payloads for existing jobs and runs must be rejected.
	limitPayloadSize bool
}

// currentCommandFilter returns the current restrictions for a call that writes size bytes.
//
// Disk usage is measured periodically, so it does not show the latest writes. The unmeasured
// argument is the total size of those writes, including this call.
func (a *admissionControl) currentCommandFilter(service bool, size, unmeasured int64) (f commandFilter) {
	allowance := a.unmeasuredWrites.diskAllowance.Load()
	switch level := a.node.DiskLevel(); {
	case a.node.activeLeaderTerm.Load() == 0:
		return f // only the leader filters commands
	case level == disk.Full, service && unmeasured > allowance.AnyWriteBytes:
		f.newWorkRejection, f.diskFull = command.ErrDiskFull, true
	case level != disk.OK:
		f.newWorkRejection, f.limitPayloadSize, f.diskLow = errDiskLow, true, true
	case size > allowance.NewWorkBytes:
		f.newWorkRejection, f.limitPayloadSize = errRequestExceedsDisk, true
	case unmeasured > allowance.NewWorkBytes:
		f.newWorkRejection, f.limitPayloadSize = errWriteBurstExceedsDisk, true
	case a.cfg.IsMemoryFull():
		f.newWorkRejection = errMemoryFull
	case a.throttlingNewJobs.Load() && a.throttledByOwnQueue.Load():
		f.newWorkRejection = errProposalBacklog
	case a.throttlingNewJobs.Load():
		f.newWorkRejection = errFollowersLagging
	}
	f.machine = a.cfg.Machine
	if have := a.cfg.Machine.SchemaVersion(); have < a.cfg.newestSchemaVersion {
		f.olderClusterSchema = have
	}
	return f
}

// rejectionFor returns the error that rejects the item, or nil if it may be proposed.
func (f commandFilter) rejectionFor(it *command.Item) *job.Error {
	if it.Command == nil {
		return nil // the proposer rejects empty items
	}
	switch k := it.Command.Kind(); {
	case f.olderClusterSchema != 0 && command.MinSchemaVersion(it.Command) > f.olderClusterSchema:
		return command.ErrTooNew(k)
	case (f.diskLow || f.diskFull) && f.allowedOnFullDisk(it):
	case f.diskFull, f.newWorkRejection != nil && k.CreatesRows():
		return f.newWorkRejection
	case f.limitPayloadSize && attachedPayloadSize(it.Command) > maxPayloadBytesOnLowDisk:
		return f.newWorkRejection
	}
	return f.machine.CheckResidentMemory(it)
}

// filterAndReserveDisk returns the items that may be proposed now, and their size in bytes. The
// caller must pass that size to unmeasuredWrites.addFinished after the proposal has returned. The
// service argument is true if a leader service generated the items.
//
// If all items are rejected, filterAndReserveDisk returns an error. If only some are rejected, it
// also returns a mergeResults function. Call mergeResults with the results of the accepted items.
// It adds the rejections and returns one result for each original item, in the original order.
func (a *admissionControl) filterAndReserveDisk(service bool, items []command.Item) (accepted []command.Item, size int64, mergeResults func([]command.Result) []command.Result, err error) {
	if err := a.checkUploadsFit(items); err != nil {
		return nil, 0, nil, err
	}
	size = a.estimateWriteBytes(items)
	accepted, mergeResults, err = a.applyFilter(a.currentCommandFilter(service, size, a.addAdmitted(size)), items)
	if len(accepted) < len(items) {
		rejected := size - a.estimateWriteBytes(accepted)
		a.unmeasuredWrites.subtractRejected(rejected)
		size -= rejected
	}
	return accepted, size, mergeResults, err
}

// applyFilter runs the items through a command filter. Its results have the same meaning as those
// of filterAndReserveDisk.
func (a *admissionControl) applyFilter(f commandFilter, items []command.Item) (accepted []command.Item, mergeResults func([]command.Result) []command.Result, err error) {
	if f == (commandFilter{}) {
		return items, nil, nil
	}
	var rejections []*job.Error
	rejected, full := 0, 0
	for i := range items {
		rejection := f.rejectionFor(&items[i])
		if rejection == nil {
			continue
		}
		if rejections == nil {
			rejections = make([]*job.Error, len(items))
		}
		rejections[i] = rejection
		rejected++
		if rejections[i] == f.newWorkRejection {
			full++
		}
	}
	if rejected == 0 {
		return items, nil, nil
	}
	a.metrics.countRejected(full)
	if rejected == len(items) {
		return nil, nil, rejections[0]
	}
	for i := range items {
		if rejections[i] == nil {
			accepted = append(accepted, items[i])
		}
	}
	return accepted, func(results []command.Result) []command.Result {
		all := make([]command.Result, len(items))
		for i := range items {
			if rejections[i] != nil {
				all[i].Err = rejections[i]
			} else {
				all[i], results = results[0], results[1:]
			}
		}
		return all
	}, nil
}
