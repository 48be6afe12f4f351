package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/backup/archive"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sys/bulkio"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

const (
	// keptHeads leaves older timeline heads for readers, in case the newest is damaged.
	keptHeads = 10
	// A periodic base is postponed while the log since the last base is smaller than
	// 1/minLogFraction of that base, and has fewer than maxIdleSegments segments. An idle cluster
	// writes 288 segments a day.
	minLogFraction  = 10
	maxIdleSegments = 5000
	// maxAuditBackoff and maxUploadBackoff limit the delay after a failed audit and a failed upload of a base.
	maxAuditBackoff  = 5 * time.Minute
	maxUploadBackoff = time.Minute
)

var errDiverged = errors.New("no base is taken while this node reports diverged replicas")

// runBases uploads bases and deletes expired objects until ctx ends. A base is a full copy of the
// database, from which a restore replays the log segments.
//
// A full audit lists the whole timeline, which is expensive. Until the next audit is due, runBases
// therefore checks only that the newest base still exists.
func (t *term) runBases(ctx context.Context) {
	var nextAuditAt time.Time
	backoff := shipInterval
	for wait(ctx, t.wakeBases, min(t.cfg.Interval, probeInterval)) {
		state := t.current()
		if state.logErr != nil || state.head.Index == 0 {
			continue // the store is unreachable, or is not known to belong to this cluster
		}
		if time.Now().Before(nextAuditAt) && state.restorable() && t.baseIsIntact(ctx, state) {
			continue
		}

		err := t.audit(ctx, state)
		t.report(ctx, &t.progress.baseErr, err)
		if err == nil {
			nextAuditAt = time.Now().Add(min(t.cfg.Interval, auditInterval(len(t.inventory.intact))))
			backoff = shipInterval
			continue
		}

		ctxutil.Sleep(ctx, backoff)
		nextAuditAt = time.Time{}
		backoff = min(2*backoff, maxAuditBackoff)
	}
}

// baseIsIntact reports whether the store still has the newest base, with the expected size.
func (t *term) baseIsIntact(ctx context.Context, state progress) bool {
	found, _ := objectstore.Sub(t.baseStore, state.timeline).List(ctx, state.base.Name()) // the audit reports errors
	return len(found) > 0 && found[0].Size == state.base.Size
}

// audit reports lost objects, deletes expired ones, and uploads a base if the head is not restorable
// or a base is due.
func (t *term) audit(ctx context.Context, state progress) error {
	timeline, err := archive.ReadTimeline(ctx, t.baseStore, state.timeline)
	if err != nil {
		return err
	}

	// If a copy of this cluster has written to the timeline, or the store lacks this term's latest
	// head, the timeline is no longer this term's. Have runLog claim a timeline again.
	history := t.compareTimeline(timeline, t.equalSegments)
	locationChanged := timeline.Head.Number < state.head.Number
	if history == matchDifferent || locationChanged {
		t.update(func(p *progress) { p.disowned = true })
		t.syncLog(ctx)
		return nil
	}

	base, segments := newestChain(state.head, timeline.Bases, timeline.Segments)
	lacksUsableBase := base.Last == 0
	t.setBase(timeline.Name, base)
	keepFrom := t.oldestRetainedIndex(timeline.Bases)
	damage := t.inventory.update(timeline, keepFrom)

	// It is normal to lack a base until the first one after a gap has been uploaded. If there already
	// was such a base, an object that connected it to the head must have been lost.
	bridgesLastGap := func(b archive.Object) bool { return b.Last >= state.head.MinBaseIndex }
	hadBase := state.restorable() || slices.ContainsFunc(timeline.Bases, bridgesLastGap)
	if damage == nil && lacksUsableBase && hadBase {
		damage = fmt.Errorf("an object in the timeline %s is missing", timeline.Name)
	}
	if damage != nil {
		t.reportDamage(ctx, damage)
	}

	// Expire first, because the store may be too full for a new base.
	expireErr := t.expire(ctx, timeline, keepFrom)
	maps.DeleteFunc(t.equalSegments, func(s archive.Object, _ bool) bool { return s.Last < keepFrom })

	// Segments that overlap may be from another history, and the log no longer has the entries to check
	// that. A restore would stop at a conflicting overlap, unless it starts from a later base.
	mayConflict := history == matchUnknown && base.Last < t.appliedIndex()
	if lacksUsableBase || mayConflict || t.baseDue(base, segments) {
		err = t.shipBase(ctx)
	}
	return cmp.Or(err, expireErr)
}

// setBase records the newest base, unless runLog has moved to another timeline in the meantime.
func (t *term) setBase(timeline string, base archive.Object) {
	t.update(func(p *progress) {
		if p.timeline == timeline {
			p.base = base
		}
	})
}

func (t *term) reportDamage(ctx context.Context, damage error) {
	t.failures.Inc()
	t.cfg.Log.ErrorContext(ctx, "the continuous backup was damaged; some earlier times may no longer be restorable", obs.Err(damage))
	noticed := archive.Damage{Message: damage.Error(), NoticedAt: t.cfg.Machine.Now()}
	t.update(func(p *progress) { p.damage = noticed })
}

// newestChain returns the newest base and the segments that continue it, or zero values if they do
// not reach the head.
func newestChain(head archive.Head, bases, segments []archive.Object) (base archive.Object, chain []archive.Object) {
	if len(bases) == 0 {
		return base, nil
	}

	base = bases[len(bases)-1]
	chain, reached := archive.Chain(base, segments)
	if base.Last < head.MinBaseIndex || reached < head.Index {
		return archive.Object{}, nil
	}
	return base, chain
}

// baseDue reports whether the base is at least one interval old, and enough segments have followed
// it to justify a new one.
func (t *term) baseDue(base archive.Object, segments []archive.Object) bool {
	var size int64
	for _, s := range segments {
		size += s.Size
	}

	changed := size >= base.Size/minLogFraction || len(segments) >= maxIdleSegments
	age := t.cfg.Machine.Now().Sub(base.End).Duration().Abs()
	return changed && age >= t.cfg.Interval
}

// oldestRetainedIndex returns the index of the base that is needed to restore the oldest retained time.
func (t *term) oldestRetainedIndex(bases []archive.Object) uint64 {
	cutoff := t.cfg.Machine.Now().Add(-job.DurationOf(t.cfg.Interval) * job.Duration(t.cfg.KeepCount))
	var keepFrom uint64
	for _, base := range bases {
		if base.End > cutoff {
			break
		}
		keepFrom = base.Last
	}
	return keepFrom
}

// expire deletes the objects that end before keepFrom, and old timeline heads.
func (t *term) expire(ctx context.Context, timeline *archive.Timeline, keepFrom uint64) error {
	var names []string
	for _, o := range slices.Concat(timeline.Bases, timeline.Damaged, timeline.Segments) {
		if o.Last < keepFrom {
			names = append(names, o.Name())
		}
	}
	oldHeads := timeline.HeadNumbers[:max(len(timeline.HeadNumbers)-keptHeads, 0)]
	for _, number := range oldHeads {
		names = append(names, archive.HeadName(number))
	}

	for _, name := range names {
		if err := objectstore.Sub(t.baseStore, timeline.Name).Delete(ctx, name); err != nil {
			return fmt.Errorf("delete the expired object %s/%s: %w", timeline.Name, name, err)
		}
		if !t.current().restorable() && !strings.HasPrefix(name, string(archive.Base)) {
			return nil // nothing is restorable, so a new base is more urgent than deleting the remaining small objects
		}
	}
	return nil
}

// shipBase copies the database once, and retries the upload until it succeeds, the copy is obsolete
// or the node needs the disk space.
func (t *term) shipBase(ctx context.Context) error {
	if t.cfg.Machine.MayHaveDiverged() {
		return errDiverged
	}

	ctx, stop := disk.CancelWhenLow(ctx, t.cfg.ScratchDir, t.cfg.DiskReserve)
	defer stop()

	path := filepath.Join(t.cfg.ScratchDir, "base"+fileSuffix)
	defer func() { _ = bulkio.Remove(path) }()
	info, err := t.cfg.WriteBackup(ctx, path, t.cfg.Machine.Now().Time())
	if err != nil {
		return fmt.Errorf("create a base: %w", cmp.Or(context.Cause(ctx), err))
	}

	base := archive.BaseOf(info)
	for backoff := shipInterval; ; backoff = min(2*backoff, maxUploadBackoff) {
		if info.Diverged || t.cfg.Machine.MayHaveDiverged() {
			return errDiverged
		}
		err = t.putBase(ctx, base, path)
		if err == nil {
			return nil
		}

		t.report(ctx, &t.progress.baseErr, err)
		if !ctxutil.Sleep(ctx, backoff) || base.Last < t.current().head.MinBaseIndex { // a newer gap makes this copy obsolete
			return err
		}
	}
}

func (t *term) putBase(ctx context.Context, base archive.Object, path string) error {
	// The location may have been unmounted, or the timeline claimed, while the database was copied.
	if !t.syncLog(ctx) {
		return context.Cause(ctx)
	}

	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	stat, err := file.Stat()
	if err != nil {
		return err
	}
	base.Size = stat.Size()

	timeline := t.current().timeline
	if err := objectstore.Sub(t.baseStore, timeline).Put(ctx, base.Name(), file, base.Size); err != nil {
		return err
	}

	t.setBase(timeline, base)
	t.inventory.intact = append(t.inventory.intact, base)
	return nil
}
