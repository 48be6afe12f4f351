package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/cluster/backup/archive"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// segmentBytes is the uncompressed size at which a segment ends.
const segmentBytes = 8 << 20

// runLog uploads new log entries until ctx ends.
func (t *term) runLog(ctx context.Context) {
	var probeAt time.Time
	for {
		start := time.Now()
		applied := t.appliedIndex()
		p := t.current()
		var err error
		if p.shipped < applied || p.logErr != nil || start.After(probeAt) {
			err = t.shipLog(ctx, applied)
			probeAt = start.Add(probeInterval)
		}
		t.report(ctx, &t.progress.logErr, err)
		if err == nil {
			t.update(func(p *progress) {
				p.shipped = applied
				p.shippedAt = start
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

// shipLog extends the archive to the applied index. It always starts from the stored head, so a new
// leader, a retry and an emptied store need no separate handling.
func (t *term) shipLog(ctx context.Context, applied uint64) error {
	head, err := t.readHead(ctx, applied)
	if err != nil {
		return err
	}
	if !t.continues(head) {
		return t.restartLog(ctx, head)
	}
	for {
		t.update(func(p *progress) {
			p.head = head
			p.shipped = head.Index
		})
		entries, err := t.cfg.ReadLog(head.Index+1, applied, segmentBytes)
		if errors.Is(err, raft.ErrLogNotFound) {
			return t.restartLog(ctx, head)
		}
		if err != nil || len(entries) == 0 {
			return err
		}
		head, err = t.putSegment(ctx, head, entries)
		if err != nil {
			return err
		}
	}
}

// readHead returns the stored head with this cluster as its owner. The index is zero if the head is
// missing or damaged. It fails if this cluster must not write to the store.
func (t *term) readHead(ctx context.Context, applied uint64) (archive.Head, error) {
	head, err := archive.GetHead(ctx, t.logStore)
	newest := head.Index
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, archive.ErrDamaged) {
		var bases []archive.Object
		bases, err = archive.List(ctx, t.logStore, archive.Base)
		if len(bases) > 0 {
			head.ClusterID = bases[len(bases)-1].ClusterID
			newest = bases[len(bases)-1].Last
		}
	}
	if err != nil {
		return head, err
	}
	id := t.cfg.Machine.ClusterID()
	ours := append([]string{id}, t.cfg.Machine.Settings().FormerClusterIDs...)
	theirs := append([]string{cmp.Or(head.ClusterID, id)}, head.FormerClusterIDs...)
	switch {
	case !slices.ContainsFunc(theirs, func(id string) bool { return slices.Contains(ours, id) }):
		return head, fmt.Errorf("the location holds the backup of another cluster, %s; give each cluster its own --backup-to", head.ClusterID)
	case newest > applied:
		if head.ClusterID != id {
			if err := archive.MarkFork(ctx, t.logStore, head.ClusterID, id); err != nil {
				return head, err
			}
		}
		return head, fmt.Errorf("the location holds newer data, from cluster %s, which is a rebuilt or newer copy of this one; if this cluster has the data that you want, as after a restore drill, give it a new --backup-to; otherwise stop it", head.ClusterID)
	case head.KeysHash != "" && t.keysHash == "":
		return head, errors.New("the backup is encrypted, but the leader runs without --backup-encrypt-to; set it on every node, or use a new --backup-to for an unencrypted backup")
	}
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(ours, theirs))))
	head.ClusterID = id
	head.FormerClusterIDs = slices.DeleteFunc(all, func(other string) bool { return other == id })
	return head, nil
}

// continues reports whether this node's log is a continuation of the archived log. It is not after
// a restore, or if the node was started from an old copy of its disk and has reused log indexes.
func (t *term) continues(head archive.Head) bool {
	if head.Index == 0 || head.Index < t.cfg.Machine.Settings().RestoreIndex {
		return false
	}
	if head.Index == head.MinBaseIndex { // restartLog sets head.Time from the clock, not from an entry
		return true
	}
	entries, err := t.cfg.ReadLog(head.Index, head.Index, segmentBytes)
	if err != nil || len(entries) == 0 {
		return false
	}
	entry, err := command.Decode(entries[0].Data)
	return err == nil && entry.LeaderTime == head.Time
}

// restartLog skips to the applied index, and records that a new base must bridge the gap.
func (t *term) restartLog(ctx context.Context, head archive.Head) error {
	head.Index = t.appliedIndex()
	head.Time = t.cfg.Machine.Now()
	head.MinBaseIndex = head.Index
	head.KeysHash = t.keysHash
	if err := archive.PutHead(ctx, t.logStore, head); err != nil {
		return err
	}
	t.update(func(p *progress) {
		p.head = head
		p.base = archive.Object{}
	})
	return nil
}

// putSegment uploads the entries that follow head, and stores and returns the new head.
func (t *term) putSegment(ctx context.Context, head archive.Head, entries []fsm.Entry) (archive.Head, error) {
	last := entries[len(entries)-1]
	segment, plain, err := archive.EncodeSegment(head.ClusterID, head.Index+1, last.Index, entries)
	if err != nil {
		return head, err
	}
	var content bytes.Buffer
	w, err := backupfile.Encrypt(&content, t.recipients)
	if err != nil {
		return head, err
	}
	_, err = w.Write(plain)
	if err := cmp.Or(err, w.Close()); err != nil {
		return head, err
	}
	if err := t.logStore.Put(ctx, segment.Name(), bytes.NewReader(content.Bytes()), int64(content.Len())); err != nil {
		return head, err
	}
	head.Index = segment.Last
	head.Time = segment.End
	if head.KeysHash != t.keysHash { // the new keys alone must be enough for a restore
		head.KeysHash = t.keysHash
		head.MinBaseIndex = head.Index
	}
	return head, archive.PutHead(ctx, t.logStore, head)
}
