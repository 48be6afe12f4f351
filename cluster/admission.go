package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// errMemoryFull rejects commands that create work while the leader is at its memory limit.
var errMemoryFull = job.Errorf(job.Overloaded, "memory_full", "the leader is temporarily out of memory for new jobs").
	WithHint("try again in a second; --memory sets the node's memory limit")

// admissionCheckInterval is how often the leader checks its followers.
const admissionCheckInterval = 250 * time.Millisecond

// admissionControl decides whether the leader accepts new jobs. Its atomic fields are safe for
// concurrent use. Only the goroutine of runAdmissionChecks may use the other mutable fields.
type admissionControl struct {
	nodeDeps
	throttle throttle
	// quorumDiskLevelByOwnLevel maps each possible disk level of the leader to the cluster's
	// resulting disk level. The periodic check precomputes all entries from the followers' reports.
	// If the leader's disk fills up between two checks, the leader can look up the cluster's new
	// level immediately.
	quorumDiskLevelByOwnLevel [disk.Full + 1]atomic.Int32
	unmeasuredWrites          unmeasuredWrites

	finishedBytesHistory []int64 // unmeasuredWrites.finishedBytes at the latest checks, oldest first
}

func newAdmissionControl(deps nodeDeps) *admissionControl {
	a := &admissionControl{nodeDeps: deps}
	a.resetLeaderState(disk.UnlimitedWriteAllowance)
	return a
}

// resetLeaderState discards the state that was collected while this node was the leader. The
// allowance argument is the number of bytes that may be written to this node's own disk.
func (a *admissionControl) resetLeaderState(allowance disk.WriteAllowance) {
	// Until the followers report, assume that the quorum has this node's allowance and disk level.
	a.unmeasuredWrites.diskAllowance.Store(&allowance)
	a.unmeasuredWrites.measuredBytes.Store(a.unmeasuredWrites.finishedBytes.Load())
	for own := range disk.Full + 1 {
		a.quorumDiskLevelByOwnLevel[own].Store(int32(own))
	}
	a.finishedBytesHistory = nil
}

// runAdmissionChecks periodically updates throttling and disk limits while this node is the leader.
// It returns when ctx is cancelled.
func (a *admissionControl) runAdmissionChecks(ctx context.Context) {
	a.unmeasuredWrites.diskAllowance.Store(new(a.cfg.DiskAllowance()))
	defer func() { a.resetLeaderState(a.cfg.DiskAllowance()) }()

	for ctxutil.Tick(ctx, admissionCheckInterval) {
		followers := a.node.membership.Followers()
		a.throttle.update(a.log, followers, a.node.proposer.Stats().QueueDelay)
		if a.node.activeLeaderTerm.Load() == 0 {
			a.resetLeaderState(a.cfg.DiskAllowance())
			continue
		}

		for own := range disk.Full + 1 {
			a.quorumDiskLevelByOwnLevel[own].Store(int32(quorumDiskLevel(own, followers)))
		}
		a.unmeasuredWrites.diskAllowance.Store(new(quorumDiskAllowance(a.cfg.DiskAllowance(), followers)))

		// Writes that finished at least diskMeasurementDelay ago now show in the nodes' disk reports,
		// so stop counting them as unmeasured.
		a.finishedBytesHistory = append(a.finishedBytesHistory, a.unmeasuredWrites.finishedBytes.Load())
		if len(a.finishedBytesHistory) > int(diskMeasurementDelay/admissionCheckInterval) {
			a.unmeasuredWrites.measuredBytes.Store(a.finishedBytesHistory[0])
			a.finishedBytesHistory = a.finishedBytesHistory[1:]
		}
	}
}

// commandFilter rejects commands before they are proposed. Followers use the zero value, for which
// applyFilter accepts every command.
type commandFilter struct {
	machine          Machine
	newWorkRejection *job.Error // rejects commands that create work; nil if they are accepted
	// olderClusterSchema is the cluster's schema version if it is older than this node's, and zero
	// otherwise.
	olderClusterSchema int
	migrationTime      job.Time // see membership.Manager.MigrationTime
	diskLevel          disk.SpaceLevel
	// limitPayloadSize is true if large payloads for existing jobs and runs must be rejected.
	limitPayloadSize bool
}

// currentCommandFilter returns the current restrictions for a call that writes size bytes.
//
// Disk usage is measured periodically, so it does not show the latest writes. The unmeasured
// argument is the total size of those writes, including this call. isService is true for the
// commands of a leader service, such as job results.
//
// If several restrictions apply, the most severe one wins: a full disk, a low disk, writes that might
// not fit on the disk, a lack of memory, and finally throttling.
func (a *admissionControl) currentCommandFilter(isService bool, size, unmeasured int64) (filter commandFilter) {
	if a.node.activeLeaderTerm.Load() == 0 {
		return filter // only the leader filters commands
	}

	allowance := a.unmeasuredWrites.diskAllowance.Load()
	level := a.node.DiskLevel()
	switch {
	case level == disk.Full, isService && unmeasured > allowance.AnyWriteBytes:
		filter.newWorkRejection = command.ErrDiskFull
		filter.diskLevel = disk.Full
	case level != disk.OK:
		filter.newWorkRejection = errDiskLow
		filter.limitPayloadSize = true
		filter.diskLevel = disk.Low
	case size > allowance.NewWorkBytes:
		filter.newWorkRejection = errRequestExceedsDisk
		filter.limitPayloadSize = true
	case unmeasured > allowance.NewWorkBytes:
		filter.newWorkRejection = errWriteBurstExceedsDisk
		filter.limitPayloadSize = true
	case a.cfg.HeapNearLimit():
		filter.newWorkRejection = errMemoryFull
	default:
		filter.newWorkRejection = a.throttle.rejection.Load()
	}

	filter.machine = a.cfg.Machine
	if version := a.cfg.Machine.SchemaVersion(); version < a.cfg.newestSchemaVersion {
		filter.olderClusterSchema = version
		filter.migrationTime = a.node.membership.MigrationTime()
	}
	return filter
}

// rejectionFor returns the error that rejects the item, or nil if it may be proposed.
func (f commandFilter) rejectionFor(item *command.Item) *job.Error {
	if item.Command == nil {
		return nil // the proposer rejects empty items
	}

	kind := item.Command.Kind()
	switch {
	case f.olderClusterSchema != 0 && command.MinSchemaVersion(item.Command) > f.olderClusterSchema:
		return FeatureOf(item.Command).TooNewError(f.migrationTime)
	case f.diskLevel != disk.OK && f.allowedOnFullDisk(item): // exempt from the next two cases
	case f.diskLevel == disk.Full, f.newWorkRejection != nil && kind.IsNewWork():
		return f.newWorkRejection
	case f.limitPayloadSize && attachedPayloadSize(item.Command) > maxPayloadBytesOnLowDisk:
		return f.newWorkRejection
	}
	return f.machine.CheckResidentMemory(item)
}

// filterAndReserveDisk returns the items that may be proposed now, and their size in bytes. The
// caller must pass that size to unmeasuredWrites.addFinished after the proposal has returned. The
// isService argument is true if a leader service generated the items.
//
// If all items are rejected, filterAndReserveDisk returns an error. If only some are rejected, it
// also returns a mergeResults function. Call mergeResults with the results of the accepted items.
// It adds the rejections and returns one result for each original item, in the original order.
func (a *admissionControl) filterAndReserveDisk(
	isService bool, items []command.Item,
) (accepted []command.Item, size int64, mergeResults func([]command.Result) []command.Result, err error) {
	if err := a.checkUploadsFit(items); err != nil {
		return nil, 0, nil, err
	}

	size = a.estimateWriteBytes(items)
	unmeasured := a.addAdmitted(size)
	filter := a.currentCommandFilter(isService, size, unmeasured)
	accepted, mergeResults, err = a.applyFilter(filter, items)
	if len(accepted) < len(items) {
		rejected := size - a.estimateWriteBytes(accepted)
		a.unmeasuredWrites.subtractRejected(rejected)
		size -= rejected
	}
	return accepted, size, mergeResults, err
}

// applyFilter runs the items through a command filter. Its results have the same meaning as those
// of filterAndReserveDisk.
func (a *admissionControl) applyFilter(
	filter commandFilter, items []command.Item,
) (accepted []command.Item, mergeResults func([]command.Result) []command.Result, err error) {
	if filter == (commandFilter{}) {
		return items, nil, nil
	}

	var rejections []*job.Error
	rejected := 0
	for i := range items {
		rejection := filter.rejectionFor(&items[i])
		if rejection == nil {
			continue
		}
		if rejections == nil {
			rejections = make([]*job.Error, len(items))
		}
		rejections[i] = rejection
		rejected++
		if rejection == filter.newWorkRejection {
			a.metrics.rejectedCommands.Inc()
		}
	}

	if rejected == 0 {
		return items, nil, nil
	}
	if rejected == len(items) {
		return nil, nil, rejections[0]
	}

	for i := range items {
		if rejections[i] == nil {
			accepted = append(accepted, items[i])
		}
	}
	return accepted, func(results []command.Result) []command.Result {
		merged := make([]command.Result, len(items))
		for i := range items {
			if rejections[i] != nil {
				merged[i].Err = rejections[i]
			} else {
				merged[i] = results[0]
				results = results[1:]
			}
		}
		return merged
	}, nil
}
