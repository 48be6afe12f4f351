package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/backup/archive"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
)

// ownsTimeline reports whether this term's last timeline head is still the newest. It is not if the
// location was emptied, unmounted or swapped, or if another leader has claimed the timeline.
func (t *term) ownsTimeline(ctx context.Context) (bool, error) {
	state := t.current()
	if state.timeline == "" || state.disowned {
		return false, nil
	}

	store := objectstore.Sub(t.logStore, state.timeline)
	stored, err := archive.GetHead(ctx, store, state.storedHead.Number)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, archive.ErrDamaged) {
		return false, nil
	}
	if err != nil || stored != state.storedHead {
		return false, err
	}

	// This term's head is intact. It is the newest unless the next number has been taken.
	_, err = archive.GetHead(ctx, store, state.storedHead.Number+1)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return true, nil
	case errors.Is(err, archive.ErrDamaged):
		return false, nil
	}
	return false, err
}

// claimTimeline finds or starts this cluster's timeline, and adds a timeline head to it.
func (t *term) claimTimeline(ctx context.Context) error {
	names, err := t.logStore.Dirs(ctx, "")
	if err != nil {
		return err
	}
	timelines, err := t.readTimelines(ctx, names, t.cfg.Machine.ClusterID())
	if err != nil {
		return err
	}

	if err := t.checkLocation(ctx, names, timelines); err != nil {
		return err
	}
	// Confirm the leadership before looking for this node's timeline. A deposed leader would find its
	// successor's uploads, mistake them for those of a copy of the cluster, and start a new timeline.
	if err := t.cfg.ConfirmLeadership(ctx, t.number); err != nil {
		return err
	}

	own := t.findOwn(timelines)
	if own == nil {
		own = &archive.Timeline{Name: t.cfg.Machine.ClusterID()}
		if len(timelines) > 0 {
			own.Name += t.timelineSuffix(names)
			t.cfg.Log.WarnContext(ctx, "a copy of this cluster's data directory or virtual machine has written a different history to the continuous backup; starting a new timeline",
				slog.String("timeline", own.Name))
		}
	}

	head := own.Head
	if head.StartedAt == 0 {
		head.Origin = t.newOrigin()
	}

	// The segments cannot continue from the head if the timeline is new, or if a restore has
	// replaced the cluster's state since then.
	startsWithGap := head.MinBaseIndex == 0 || head.Index < t.cfg.Machine.Settings().RestoreIndex
	if startsWithGap {
		head = t.skipToApplied(head)
	}
	return t.storeHead(ctx, own.Name, head)
}

// timelineSuffix distinguishes a new timeline from the existing ones, and from one that a rival starts
// concurrently. It is not random, because copies of a virtual machine may draw the same numbers.
func (t *term) timelineSuffix(existing []string) string {
	index := t.appliedIndex()
	last, _ := t.cfg.ReadLog(index, index, segmentBytes) // if the entry is compacted, the hash relies on its other inputs
	hash := sha256.Sum256(fmt.Append(nil, existing, index, archive.Digest(last), time.Now().UnixNano()))
	return fmt.Sprintf("-%.4x", hash)
}

// readTimelines reads the timelines of one cluster.
func (t *term) readTimelines(ctx context.Context, names []string, clusterID string) (timelines []*archive.Timeline, _ error) {
	for _, name := range names {
		if name != clusterID && !strings.HasPrefix(name, clusterID+"-") {
			continue
		}
		timeline, err := archive.ReadTimeline(ctx, t.logStore, name)
		if err != nil {
			return nil, err
		}
		timelines = append(timelines, timeline)
	}
	return timelines, nil
}

// checkLocation returns an error if this leader must not write to the location.
func (t *term) checkLocation(ctx context.Context, names []string, timelines []*archive.Timeline) error {
	isDirectory := !strings.Contains(t.cfg.Location, "://")
	if isDirectory {
		if err := t.detectLocalDisk(ctx); err != nil {
			return err
		}
		if len(timelines) == 0 {
			if err := t.checkMounted(ctx); err != nil {
				return err
			}
		}
	}

	if len(timelines) == 0 {
		if archive.IsTimeline(names) {
			return errors.New("the location is a single timeline; set --backup-to to its parent")
		}
		if isDirectory && (t.current().timeline != "" || t.cfg.UsedLocation()) {
			// Starting over could put the backup on the local disk, below an empty mount point.
			return fmt.Errorf("this cluster's backup is no longer in the directory; mount its file system, or create the directory %s to start a new backup",
				filepath.Join(t.cfg.Location, t.cfg.Machine.ClusterID()))
		}
	}

	if t.keysHash == "" {
		return t.checkUnencrypted(ctx, names, timelines)
	}
	return nil
}

// checkUnencrypted returns an error if this cluster's backup is encrypted. If the cluster has no
// timeline yet, its parent's timelines count instead.
func (t *term) checkUnencrypted(ctx context.Context, names []string, timelines []*archive.Timeline) (err error) {
	if len(timelines) == 0 {
		timelines, err = t.readTimelines(ctx, names, t.newOrigin().Parent)
		if err != nil {
			return err
		}
	}

	isEncrypted := func(timeline *archive.Timeline) bool { return timeline.Head.KeysHash != "" }
	if slices.ContainsFunc(timelines, isEncrypted) {
		return errors.New("the backup is encrypted, but the leader runs without --backup-encrypt-to; set it on every node, or use a new --backup-to for an unencrypted backup")
	}
	return nil
}

// detectLocalDisk updates onLocalDisk. A backup on the local disk continues, because it still
// protects against mistakes.
func (t *term) detectLocalDisk(ctx context.Context) error {
	isLocal, err := guarded(ctx, t.logStore, requestTimeout, func(context.Context) (bool, error) {
		return t.cfg.IsLocalDisk(t.cfg.Location), nil
	})
	t.update(func(p *progress) { p.onLocalDisk = isLocal })
	return err
}

// checkMounted keeps a new backup from starting on the local disk, below an empty mount point.
func (t *term) checkMounted(ctx context.Context) error {
	mountPoint, err := guarded(ctx, t.logStore, requestTimeout, func(context.Context) (string, error) {
		return t.cfg.UnmountedVolume(t.cfg.Location), nil
	})
	if mountPoint != "" {
		return fmt.Errorf("the volume that /etc/fstab lists for %s is not mounted; mount it", mountPoint)
	}
	return err
}

// findOwn returns the timeline that this node's log continues, or nil. A cluster ID has several
// histories if a node was started from a copy of its disk.
func (t *term) findOwn(timelines []*archive.Timeline) *archive.Timeline {
	slices.SortFunc(timelines, func(a, b *archive.Timeline) int { return cmp.Compare(b.Head.Index, a.Head.Index) })
	for _, timeline := range timelines {
		if t.continues(timeline, len(timelines) == 1) {
			return timeline
		}
	}
	return nil
}

// continues reports whether this node's log continues a timeline. isOnlyTimeline is true if the
// cluster has no other.
func (t *term) continues(timeline *archive.Timeline, isOnlyTimeline bool) bool {
	if timeline.LastIndex > t.appliedIndex() || t.compareTimeline(timeline, map[archive.Object]bool{}) == matchDifferent {
		return false
	}

	head := timeline.Head
	if loggedTime := t.commandTime(head.Index); loggedTime != 0 && head.Time != 0 {
		return loggedTime == head.Time
	}

	// A restore or compaction has removed the command that could be compared with the head. Assume that
	// the timeline is this node's if it is the only one or the one that this process last wrote to,
	// unless it now reaches further than this term has uploaded.
	hasOtherWriter := timeline.Name == t.current().timeline && head.Index > t.offeredIndex
	return !hasOtherWriter && (isOnlyTimeline || timeline.Name == t.lastTimeline)
}

// commandTime returns when the last command up to an index was proposed, or zero if it is not in the log.
func (t *term) commandTime(index uint64) job.Time {
	for ; index > 0; index-- {
		entries, err := t.cfg.ReadLog(index, index, segmentBytes)
		if err != nil {
			return 0
		}
		if len(entries) == 0 {
			continue
		}

		entry, err := command.Decode(entries[0].Data)
		if err != nil {
			return 0
		}
		return entry.LeaderTime
	}
	return 0
}

func (t *term) newOrigin() archive.Origin {
	settings := t.cfg.Machine.Settings()
	origin := archive.Origin{
		ClusterID:    t.cfg.Machine.ClusterID(),
		StartedAt:    t.cfg.Machine.Now(),
		NeverResumed: settings.Paused,
	}
	if former := settings.FormerClusterIDs; len(former) > 0 {
		origin.Parent = former[len(former)-1]
		origin.BranchIndex = t.cfg.BranchIndex()
	}
	return origin
}

// storeHead stores head under the next number.
func (t *term) storeHead(ctx context.Context, timeline string, head archive.Head) error {
	head.Number++
	t.offeredIndex = max(t.offeredIndex, head.Index)
	if err := archive.PutHead(ctx, objectstore.Sub(t.logStore, timeline), head); err != nil {
		return err
	}

	t.lastTimeline = timeline
	t.update(func(p *progress) {
		// On another timeline, or on one whose heads went backward, the known base may not exist.
		// Clear it, so that runBases looks again.
		if timeline != p.timeline || head.Number <= p.head.Number {
			p.base = archive.Object{}
		}
		p.timeline = timeline
		p.disowned = false
		p.damage = cmp.Or(p.damage, head.Damage)
		p.head = head
		p.shipped = head.Index
		p.storedHead = head
		p.headStoredAt = time.Now()
	})
	return nil
}
