package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/backup/archive"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

const (
	// auditInterval is the longest time between two listings of the segments, which may be many.
	auditInterval = time.Hour
	// A periodic base is postponed while the log since the last base is smaller than
	// 1/minLogFraction of that base, and has fewer than maxIdleSegments segments. An idle cluster
	// writes 288 segments a day.
	minLogFraction  = 10
	maxIdleSegments = 5000
)

var errDiverged = errors.New("no base is taken while this node reports diverged replicas")

// runBases uploads bases and deletes expired objects until ctx ends.
func (t *term) runBases(ctx context.Context) {
	var auditAt time.Time
	backoff := shipInterval
	for wait(ctx, t.wakeBases, min(t.cfg.Interval, probeInterval)) {
		p := t.current()
		if p.logErr != nil || p.head.Index == 0 {
			continue // the store is unreachable, or is not known to belong to this cluster
		}
		if time.Now().Before(auditAt) && p.restorable() && t.exists(ctx, p.base) {
			continue
		}
		err := t.audit(ctx, p.head)
		t.report(ctx, &t.progress.baseErr, err)
		if err == nil {
			auditAt = time.Now().Add(min(t.cfg.Interval, auditInterval))
			backoff = shipInterval
			continue
		}
		ctxutil.Sleep(ctx, backoff)
		auditAt = time.Time{}
		backoff = min(2*backoff, 5*time.Minute)
	}
}

func (t *term) exists(ctx context.Context, o archive.Object) bool {
	found, _ := t.baseStore.List(ctx, o.Name()) // the audit reports errors
	return len(found) > 0
}

// audit uploads a base if the head is not restorable or a base is due, and deletes expired objects.
func (t *term) audit(ctx context.Context, head archive.Head) error {
	bases, err := t.listOwned(ctx, head, archive.Base)
	if err != nil {
		return err
	}
	segments, err := t.listOwned(ctx, head, archive.Segment)
	if err != nil {
		return err
	}
	base, log := newestChain(head, bases, segments)
	t.update(func(p *progress) { p.base = base })
	// Expire first, because the store may be too full for a new base.
	expireErr := t.expire(ctx, bases, segments)
	if base.Last == 0 || t.baseDue(base, log) {
		err = t.shipBase(ctx)
	}
	return cmp.Or(err, expireErr)
}

func (t *term) listOwned(ctx context.Context, head archive.Head, kind archive.Kind) ([]archive.Object, error) {
	objects, err := archive.List(ctx, t.baseStore, kind)
	return slices.DeleteFunc(objects, func(o archive.Object) bool { return !head.Owns(o) }), err
}

// newestChain returns the newest base and the segments that continue it, or zero values if they do
// not reach the head.
func newestChain(head archive.Head, bases, segments []archive.Object) (base archive.Object, log []archive.Object) {
	if len(bases) == 0 {
		return base, nil
	}
	base = bases[len(bases)-1]
	log, reached := archive.Chain(base, segments)
	if base.Last < head.MinBaseIndex || reached < head.Index {
		return archive.Object{}, nil
	}
	return base, log
}

func (t *term) baseDue(base archive.Object, log []archive.Object) bool {
	var size int64
	for _, s := range log {
		size += s.Size
	}
	changed := size >= base.Size/minLogFraction || len(log) >= maxIdleSegments
	return changed && t.cfg.Machine.Now().Sub(base.End).Duration().Abs() >= t.cfg.Interval
}

// expire deletes everything before the base that is needed to restore the oldest retained time.
func (t *term) expire(ctx context.Context, bases, segments []archive.Object) error {
	cutoff := t.cfg.Machine.Now().Add(-job.DurationOf(t.cfg.Interval) * job.Duration(t.cfg.KeepCount))
	var keepFrom uint64
	for _, base := range bases {
		if base.End > cutoff {
			break
		}
		keepFrom = base.Last
	}
	for _, objects := range [][]archive.Object{bases, segments} {
		for _, o := range objects {
			if o.Last >= keepFrom {
				break
			}
			if err := t.baseStore.Delete(ctx, o.Name()); err != nil {
				return fmt.Errorf("delete the expired object %s: %w", o.Name(), err)
			}
			if !t.current().restorable() && o.Kind == archive.Segment {
				return nil // a new base is more urgent
			}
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
	defer os.Remove(path)
	info, err := t.cfg.WriteBackup(ctx, path, t.cfg.Machine.Now().Time())
	if err != nil {
		return fmt.Errorf("create a base: %w", cmp.Or(context.Cause(ctx), err))
	}
	base := archive.BaseOf(info)
	for backoff := shipInterval; ; backoff = min(2*backoff, probeInterval) {
		if info.Diverged || t.cfg.Machine.MayHaveDiverged() {
			return errDiverged
		}
		err = t.putFile(ctx, base.Name(), path)
		if err == nil {
			t.update(func(p *progress) { p.base = base })
			return nil
		}
		t.report(ctx, &t.progress.baseErr, err)
		if !ctxutil.Sleep(ctx, backoff) || base.Last < t.current().head.MinBaseIndex {
			return err
		}
	}
}

func (t *term) putFile(ctx context.Context, name, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	stat, err := f.Stat()
	if err != nil {
		return err
	}
	return t.baseStore.Put(ctx, name, f, stat.Size())
}
