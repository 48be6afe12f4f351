package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/cluster/backup/archive"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
)

// segmentBytes is the uncompressed size at which a segment ends.
const segmentBytes = 8 << 20

// runLog uploads new log entries until ctx ends.
func (t *term) runLog(ctx context.Context) {
	var nextProbeAt time.Time
	for {
		start := time.Now()
		state := t.current()
		request := state.syncsRequested // this round serves only the syncLog calls that were made before it began
		applied := t.appliedIndex()

		var err error
		hasWork := state.shipped < applied || state.syncPending() || state.logErr != nil
		if hasWork || start.After(nextProbeAt) {
			err = t.shipLog(ctx, applied)
			nextProbeAt = start.Add(probeInterval)
		}

		t.report(ctx, &t.progress.logErr, err)
		if err == nil {
			t.update(func(p *progress) {
				p.shipped = max(applied, p.head.Index)
				p.shippedAt = start
				p.syncsDone = request
			})
		}

		if !t.current().restorable() {
			chanutil.Notify(t.wakeBases)
		}
		if !wait(ctx, t.wakeLog, shipInterval-time.Since(start)) {
			return
		}
	}
}

// syncLog waits until runLog has checked the timeline, and has uploaded the applied entries and a
// head. It returns false if ctx or the term ends first.
func (t *term) syncLog(ctx context.Context) bool {
	var request uint64
	t.update(func(p *progress) {
		p.syncsRequested++
		request = p.syncsRequested
	})
	chanutil.Notify(t.wakeLog)

	done := func() bool { return t.current().syncsDone >= request }
	ctxutil.Poll(ctx, 20*time.Millisecond, func() bool { return done() || t.Shipper.term.Load() != t })
	return done()
}

// shipLog extends the timeline to the applied index.
func (t *term) shipLog(ctx context.Context, applied uint64) error {
	owned, err := t.ownsTimeline(ctx)
	if err != nil {
		return err
	}
	if !owned {
		if err := t.claimTimeline(ctx); err != nil {
			return err
		}
	}

	for {
		state := t.current()
		entries, err := t.cfg.ReadLog(state.head.Index+1, applied, segmentBytes)
		switch {
		case errors.Is(err, raft.ErrLogNotFound):
			// The next entries are no longer in the log, so the timeline must continue after a gap.
			return t.storeHead(ctx, state.timeline, t.skipToApplied(state.head))
		case err != nil:
			return err
		case len(entries) == 0:
			return t.storeHeadIfDue(ctx, state)
		}
		if err := t.putSegment(ctx, state.timeline, state.head, entries); err != nil {
			return err
		}
	}
}

// storeHeadIfDue stores the head if it has changed. Routine changes are stored only once
// per storeHeadInterval.
func (t *term) storeHeadIfDue(ctx context.Context, state progress) error {
	head := state.head
	head.NeverResumed = head.NeverResumed && t.cfg.Machine.Settings().Paused
	head.Damage = state.damage

	urgent := state.syncPending() || head.Origin != state.storedHead.Origin || head.Damage != state.storedHead.Damage
	isDue := urgent || time.Since(state.headStoredAt) >= storeHeadInterval
	if head == state.storedHead || !isDue {
		return nil
	}
	return t.storeHead(ctx, state.timeline, head)
}

// skipToApplied moves head to the applied index, and records that a new base must bridge the gap.
func (t *term) skipToApplied(head archive.Head) archive.Head {
	head.Index = t.appliedIndex()
	head.Time = t.commandTime(head.Index)
	head.MinBaseIndex = head.Index
	head.KeysHash = t.keysHash
	return head
}

// putSegment uploads the entries that follow head, and advances the term's head.
func (t *term) putSegment(ctx context.Context, timeline string, head archive.Head, entries []fsm.Entry) error {
	last := entries[len(entries)-1]
	segment, plain, err := archive.EncodeSegment(head.ClusterID, head.Index+1, last.Index, entries)
	if err != nil {
		return err
	}

	var content bytes.Buffer
	encrypter, err := backupfile.Encrypt(&content, t.recipients)
	if err != nil {
		return err
	}
	_, err = encrypter.Write(plain)
	if err := cmp.Or(err, encrypter.Close()); err != nil {
		return err
	}

	segment.Size = int64(content.Len())
	t.offeredIndex = max(t.offeredIndex, segment.Last)
	store := objectstore.Sub(t.logStore, timeline)
	if err := store.Put(ctx, segment.Name(), bytes.NewReader(content.Bytes()), segment.Size); err != nil {
		return err
	}

	head.Index = segment.Last
	head.Time = segment.End
	if head.KeysHash != t.keysHash {
		// The encryption keys have changed. A restore must not need the old keys, so require a new
		// base from this point on.
		head.KeysHash = t.keysHash
		head.MinBaseIndex = head.Index
		return t.storeHead(ctx, timeline, head)
	}
	t.update(func(p *progress) {
		p.head = head
		p.shipped = head.Index
	})
	return nil
}
