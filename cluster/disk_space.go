package cluster

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// errDiskLow rejects new work while the cluster's disk level is not OK.
var errDiskLow = job.Errorf(job.Overloaded, "disk_low", "the cluster is low on disk space and is not accepting new work").
	WithHint("cancel and delete runs, delete artifacts and finished jobs, shorten retention or add disk space; `orrery cluster status` shows the affected nodes")

// errWriteBurstExceedsDisk rejects a write that might not fit on the disk together with the other
// writes in flight.
var errWriteBurstExceedsDisk = job.Errorf(job.Overloaded, "overloaded",
	"the cluster is receiving data faster than its remaining disk space can safely absorb").
	WithHint("try again in a second; if this persists, send smaller batches or add disk space")

// errRequestExceedsDisk rejects a request that is too large for the available disk space, even if
// nothing else is written.
var errRequestExceedsDisk = job.Errorf(job.Overloaded, "disk_low",
	"the cluster does not have enough disk space for a request of this size").
	WithHint("send a smaller batch, delete artifacts, finished jobs and runs, or add disk space")

// maxPayloadBytesOnLowDisk is the largest payload that a client can attach to an existing job or
// workflow run while disk space is low. Small payloads stay allowed because work that was already
// accepted may need a signal or an approval to finish.
const maxPayloadBytesOnLowDisk = 1 << 10

// attachedPayloadSize returns the number of payload bytes that the command adds to existing jobs, uploads or
// workflow runs, such as the payload of a signal. It does not count the results and logs of running
// jobs, because disk space is reserved for those.
func attachedPayloadSize(c command.Command) int {
	switch c := c.(type) {
	case *command.EditJob:
		return len(c.Change.Payload) + len(c.Change.PayloadBytes)
	case *command.StartOperation:
		return len(c.JobChange.Payload) + len(c.JobChange.PayloadBytes)
	case *command.RetryDeadLetters:
		return len(c.NewPayload) * len(c.Jobs)
	case *command.AppendUpload:
		return len(c.Data)
	case *command.SignalJob:
		return len(c.Payload)
	case *command.SendRunMessage:
		if kind := c.Message.Kind; kind == model.RunSignal || kind == model.RunVote || kind == model.RunRetry {
			return len(c.Message.Payload)
		}
	}
	return 0
}

// checkUploadsFit rejects the start of an artifact upload that is too large for the disks. Its chunks
// would each fit, so the upload would otherwise continue until the cluster rejects all new work.
func (a *admissionControl) checkUploadsFit(items []command.Item) error {
	for i := range items {
		upload, ok := items[i].Command.(*command.StartUpload)
		if !ok || a.node.activeLeaderTerm.Load() == 0 || a.node.DiskLevel() != disk.OK {
			continue // at other levels, the command filter rejects every upload
		}

		limit := a.unmeasuredWrites.diskAllowance.Load().MaxUploadBytes(a.cfg.DiskReserveBytes())
		if upload.Size > limit && !a.cfg.Machine.HasArtifact(items[i].Namespace, upload.Digest) {
			return job.Errorf(job.Overloaded, "disk_low", "the artifact has %s, but the cluster has disk space for only %s",
				textutil.FormatBytes(upload.Size), textutil.FormatBytes(limit)).
				WithHint("add disk space, or delete other artifacts with %s; an upload needs three times its size above the disk reserve",
					job.Mention("artifact rm"))
		}
	}
	return nil
}

// DiskLevel returns the disk level of the cluster as a whole while this node is the leader, and
// this node's own level otherwise.
func (n *Node) DiskLevel() disk.SpaceLevel {
	return disk.SpaceLevel(n.admission.quorumDiskLevelByOwnLevel[n.cfg.DiskLevel()].Load())
}

// quorumDiskLevel returns the disk level of the cluster, which is the best level that a majority of
// the voters reach. For example, three voters at OK, OK and Full give OK, while OK, Full and Full
// give Full. The cluster thus tolerates full disks on a minority of its nodes, just as it tolerates
// the failure of a minority.
func quorumDiskLevel(own disk.SpaceLevel, followers []membership.Follower) disk.SpaceLevel {
	return quorumUpperBound(own, followers, func(r *membership.StatusReport) disk.SpaceLevel { return r.DiskLevel })
}

// quorumDiskAllowance returns the largest allowance that a majority of the voters can accommodate.
// For example, if three voters allow 1, 5 and 9 GiB, the result is 5 GiB.
func quorumDiskAllowance(own disk.WriteAllowance, followers []membership.Follower) disk.WriteAllowance {
	// Negating the values turns the upper bound into a lower bound.
	negatedNewWork := func(r *membership.StatusReport) int64 { return -r.DiskAllowance.NewWorkBytes }
	negatedAnyWrite := func(r *membership.StatusReport) int64 { return -r.DiskAllowance.AnyWriteBytes }
	return disk.WriteAllowance{
		NewWorkBytes:  -quorumUpperBound(-own.NewWorkBytes, followers, negatedNewWork),
		AnyWriteBytes: -quorumUpperBound(-own.AnyWriteBytes, followers, negatedAnyWrite),
	}
}

// quorumUpperBound returns the smallest v such that a majority of all voters report a value of at most
// v. With three voters, that is the second lowest value. With five voters, it is the third lowest.
//
// Only the values of live voters are used. If fewer than a majority are alive, quorumUpperBound returns
// the highest of their values.
func quorumUpperBound[T cmp.Ordered](own T, followers []membership.Follower, value func(*membership.StatusReport) T) T {
	values, voters := []T{own}, 1
	for i := range followers {
		if f := &followers[i]; f.Voter {
			voters++
			if f.Alive && !f.LastContact.IsZero() {
				values = append(values, value(&f.LastReport))
			}
		}
	}

	slices.Sort(values)
	return values[min(voters/2, len(values)-1)]
}

// diskMeasurementDelay is the longest time that it takes for a committed command to show up in the
// disk levels that the leader sees. During this time, each node applies the command, measures its
// disk and reports the result.
const diskMeasurementDelay = 4 * membership.PollInterval

// unmeasuredWrites tracks the size of the commands that were admitted but are not yet reflected in
// the measured disk usage. It is safe for concurrent use.
type unmeasuredWrites struct {
	// admittedBytes is the running total of the sizes passed to addAdmitted, and finishedBytes is
	// the total for addFinished.
	//
	// measuredBytes is a copy of finishedBytes that lags by diskMeasurementDelay. It counts the
	// writes that are old enough to show in the measured disk usage.
	admittedBytes, finishedBytes, measuredBytes atomic.Int64
	// diskAllowance limits the bytes that have been admitted but not yet measured, which is
	// admittedBytes minus measuredBytes.
	diskAllowance atomic.Pointer[disk.WriteAllowance]
}

// diskRefreshBytes is how many bytes of commands the leader admits before it measures its own free
// space again. The periodic measurement is not enough: if another process has just taken most of
// the space, a burst of commands could use up the rest before the next one.
const diskRefreshBytes = 1 << 20

// addAdmitted records that commands of the given size were admitted. It returns the new total of
// bytes that are not yet reflected in the measured disk usage.
func (a *admissionControl) addAdmitted(size int64) int64 {
	writes := &a.unmeasuredWrites
	total := writes.admittedBytes.Add(size)
	// A refresh is due whenever the running total crosses a multiple of diskRefreshBytes.
	refreshDue := total/diskRefreshBytes != (total-size)/diskRefreshBytes
	if refreshDue && a.cfg.RefreshDiskAllowance != nil && a.node.activeLeaderTerm.Load() != 0 {
		a.cfg.RefreshDiskAllowance()
		writes.diskAllowance.Store(new(quorumDiskAllowance(a.cfg.DiskAllowance(), a.node.membership.Followers())))
	}
	return total - writes.measuredBytes.Load()
}

// subtractRejected reverses addAdmitted for commands that were rejected.
func (w *unmeasuredWrites) subtractRejected(size int64) { w.admittedBytes.Add(-size) }

// addFinished records that admitted commands of the given size are no longer being proposed,
// because their Propose call has returned.
func (w *unmeasuredWrites) addFinished(size int64) { w.finishedBytes.Add(size) }

// estimateWriteBytes estimates how many bytes the items will write to disk. This is their encoded
// size.
func (a *admissionControl) estimateWriteBytes(items []command.Item) (size int64) {
	for i := range items {
		if items[i].Command != nil {
			size += int64(items[i].MaxEncodedSize())
		}
	}
	return size
}

// allowedOnFullDisk reports whether the item is on the allow-list for a full disk.
func (f commandFilter) allowedOnFullDisk(item *command.Item) bool {
	// A step of a bulk operation is allowed only if the operation deletes jobs, which frees space.
	if c, ok := item.Command.(*command.AdvanceOperation); ok {
		operation, err := f.machine.Operation(model.BulkOperationKey(item.Namespace, c.Operation))
		return err == nil && operation.Action == job.BulkDelete
	}
	return command.AllowedOnFullDisk(item.Command)
}
