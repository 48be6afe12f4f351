package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/peers"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/sys/bulkio"
)

// A node asks the leader to restore a backup with methodRestore. While it serves that request, the
// leader fetches the file with methodReadBackup, so an interrupted transfer leaves no state behind.
const (
	methodRestore    = "cluster.restore"
	methodReadBackup = "cluster.read_backup"
	backupChunkBytes = 256 << 10
)

type restoreOffer struct {
	ID      string         `json:"id"` // the key in the sender's restorer.offeredFiles
	Size    int64          `json:"size"`
	Options RestoreOptions `json:"options"`
}

type restoreReply struct {
	AppliedIndex uint64 `json:"index"`
	AnomalyCount int    `json:"anomalies"`
}

var errRestoreInterrupted = job.Errorf(job.Unavailable, "restore_interrupted",
	"the upload of the backup to the leader was interrupted").WithHint("try again")

// restoreViaLeader offers an open backup to the leader and waits until it has been restored.
func (re *restorer) restoreViaLeader(
	ctx context.Context, leader string, backup io.Reader, size int64, opts RestoreOptions,
) (anomalies int, _ error) {
	offer := restoreOffer{ID: rand.Text(), Size: size, Options: opts}
	re.offeredFiles.Store(offer.ID, backup)
	defer re.offeredFiles.Delete(offer.ID)

	reply, err := peers.CallJSON[restoreReply](ctx, anyNode{re.node}, leader, methodRestore, offer)
	if err == nil {
		re.node.waitAppliedBestEffort(ctx, reply.AppliedIndex)
	}
	return reply.AnomalyCount, err
}

// handleReadBackup returns the next chunk of an offered file.
func (re *restorer) handleReadBackup(_ context.Context, _ string, id []byte) ([]byte, error) {
	offered, _ := re.offeredFiles.Load(string(id))
	backup, ok := offered.(io.Reader)
	if !ok {
		return nil, errRestoreInterrupted
	}
	return io.ReadAll(io.LimitReader(backup, backupChunkBytes))
}

// handleRestore fetches an offered backup into the snapshot directory and restores it.
func (re *restorer) handleRestore(ctx context.Context, from string, offer restoreOffer) (reply restoreReply, _ error) {
	if re.node.activeLeaderTerm.Load() == 0 {
		return reply, job.ErrNotLeader
	}

	file, err := re.node.snapshotStore.CreateBackupFile(offer.Size)
	if err != nil {
		return reply, err
	}
	w := bulkio.NewWriter(file)
	fetchErr := re.fetchBackup(ctx, w, from, offer)
	writeErr := w.Wait()
	closeErr := file.Close()
	if err := cmp.Or(fetchErr, writeErr, closeErr); err != nil {
		return reply, errors.Join(err, os.Remove(file.Name()))
	}

	info, err := backupfile.Verify(ctx, file.Name())
	if err != nil {
		return reply, errors.Join(err, os.Remove(file.Name()))
	}
	reply.AnomalyCount, err = re.restoreOnLeader(ctx, file.Name(), info, offer.Options)
	reply.AppliedIndex, _ = re.cfg.Machine.AppliedPosition()
	return reply, err
}

func (re *restorer) fetchBackup(ctx context.Context, w io.Writer, from string, offer restoreOffer) error {
	for left := offer.Size; left > 0; {
		chunk, err := anyNode{re.node}.Call(ctx, from, methodReadBackup, []byte(offer.ID))
		if err != nil || len(chunk) == 0 || ctx.Err() != nil {
			return errRestoreInterrupted
		}
		if _, err := w.Write(chunk); err != nil {
			return err
		}
		left -= int64(len(chunk))
	}
	return nil
}
