package cluster

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/peers"
	"github.com/orrery-io/orrery/cluster/internal/snapshot"
	"github.com/orrery-io/orrery/fsm/backupfile"
)

// methodUploadRestoreChunk uploads a backup to the leader in chunks. The final request, which
// carries the checksum, starts the restore.
const methodUploadRestoreChunk = "cluster.restore"

const (
	// uploadChunkBytes is the size of the backup data in one request.
	uploadChunkBytes = 256 << 10
	// uploadIdleTimeout is how long the leader waits for the next chunk.
	uploadIdleTimeout = time.Minute
)

// uploadChunkRequest is the request body of methodUploadRestoreChunk.
type uploadChunkRequest struct {
	// UploadID identifies the upload to which the chunk belongs.
	UploadID string `json:"id"`
	// TotalBytes is the size of the whole file, and Offset is the position of Data in it.
	TotalBytes int64  `json:"size"`
	Offset     int64  `json:"offset"`
	Data       []byte `json:"data,omitempty"`
	// SHA256 is the hex-encoded hash of the whole file. It is set only in the final request.
	SHA256 string `json:"sum,omitempty"`
	// RestoreOptions is set only in the final request.
	RestoreOptions RestoreOptions `json:"how,omitzero"`
}

// uploadReply is the reply to an uploadChunkRequest.
type uploadReply struct {
	// AppliedIndex is the leader's applied index after the restore. It is 0 in all replies but the
	// last.
	AppliedIndex uint64 `json:"index,omitempty"`
	// AnomalyCount is the number of anomalies in the restored backup.
	AnomalyCount int `json:"anomalies,omitempty"`
}

// backupUpload is the backup that the leader is receiving. Only one upload can run at a time.
type backupUpload struct {
	mu            sync.Mutex
	id            string
	file          *os.File
	hasher        hash.Hash
	receivedBytes int64
	idleTimer     *time.Timer
}

func (re *restorer) restoreHandlers() map[string]Handler {
	return map[string]Handler{methodUploadRestoreChunk: peers.JSONHandler(re.handleUploadChunk)}
}

// uploadBackupToLeader sends a backup to the leader and waits until the leader has restored it.
func (re *restorer) uploadBackupToLeader(ctx context.Context, leader, path string, info backupfile.Info, opts RestoreOptions) (uploadReply, error) {
	f, err := os.Open(path)
	if err != nil {
		return uploadReply{}, job.Errorf(job.Invalid, "backup_unreadable", "the file %s cannot be read (%v)", path, err)
	}
	defer f.Close()
	sum := sha256.New()
	c := uploadChunkRequest{UploadID: rand.Text(), TotalBytes: info.SizeBytes, Data: make([]byte, uploadChunkBytes)}
	buffer := c.Data
	for c.Offset < c.TotalBytes {
		k, err := io.ReadFull(f, buffer)
		if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			return uploadReply{}, fmt.Errorf("read the backup: %w", err)
		}
		c.Data = buffer[:k]
		sum.Write(c.Data)
		if _, err := peers.CallJSON[uploadReply](ctx, re.cfg.Peers, leader, methodUploadRestoreChunk, c); err != nil {
			if job.KindOf(err) == job.Unknown { // the outcome is in fact known: nothing was restored, because the final request was never sent
				err = job.Errorf(job.Unavailable, codeUnreachable, "lost contact with the leader while uploading the backup")
			}
			return uploadReply{}, err
		}
		c.Offset += int64(k)
	}
	c.RestoreOptions = opts
	c.Data, c.SHA256 = nil, hex.EncodeToString(sum.Sum(nil))
	return peers.CallJSON[uploadReply](ctx, re.cfg.Peers, leader, methodUploadRestoreChunk, c)
}

// handleUploadChunk stores a chunk of a backup. After the final request, it restores the backup.
func (re *restorer) handleUploadChunk(ctx context.Context, _ string, c uploadChunkRequest) (uploadReply, error) {
	if re.node.activeLeaderTerm.Load() == 0 {
		return uploadReply{}, job.ErrNotLeader
	}
	if c.SHA256 == "" {
		return uploadReply{}, re.incomingUpload.writeChunk(re.node.snapshotStore, &c)
	}
	path, err := re.incomingUpload.verifyAndFinish(&c)
	if err != nil {
		return uploadReply{}, err
	}
	anomalies, err := re.restoreOnLeader(ctx, path, c.RestoreOptions)
	if err != nil {
		return uploadReply{}, err
	}
	applied, _ := re.cfg.Machine.AppliedPosition()
	return uploadReply{AppliedIndex: applied, AnomalyCount: anomalies}, nil
}

func (u *backupUpload) writeChunk(s *snapshot.Store, c *uploadChunkRequest) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case c.Offset == 0 && u.id == "":
		f, err := s.CreateBackupFile(c.TotalBytes)
		if err != nil {
			return err
		}
		u.id, u.file, u.hasher, u.receivedBytes = c.UploadID, f, sha256.New(), 0
		u.idleTimer = time.AfterFunc(uploadIdleTimeout, func() { u.discardIdleUpload(c.UploadID) })
	case u.id != "" && u.id != c.UploadID:
		return job.Errorf(job.Conflict, "restore_in_progress", "another backup is being uploaded to the leader").WithHint("try again in a minute")
	case u.id == "" || c.Offset != u.receivedBytes:
		return job.Errorf(job.Unavailable, "restore_interrupted", "the upload of the backup to the leader was interrupted").WithHint("try again")
	}
	u.idleTimer.Reset(uploadIdleTimeout)
	if u.receivedBytes+int64(len(c.Data)) > c.TotalBytes {
		u.discard()
		return job.Errorf(job.Invalid, "backup_damaged", "the uploaded backup is larger than its declared size")
	}
	if _, err := u.file.Write(c.Data); err != nil {
		u.discard()
		return err
	}
	u.hasher.Write(c.Data)
	u.receivedBytes += int64(len(c.Data))
	return nil
}

// verifyAndFinish verifies the size and checksum of the upload, and returns the file's path.
func (u *backupUpload) verifyAndFinish(c *uploadChunkRequest) (path string, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.id == "" || u.id != c.UploadID || u.receivedBytes != c.TotalBytes || hex.EncodeToString(u.hasher.Sum(nil)) != c.SHA256 {
		if u.id == c.UploadID {
			u.discard()
		}
		return "", job.Errorf(job.Unavailable, "restore_interrupted", "the backup that reached the leader is incomplete or damaged").WithHint("try again")
	}
	path = u.file.Name()
	err = u.file.Close()
	u.id, u.file = "", nil
	u.idleTimer.Stop()
	return path, err
}

// discardIdleUpload discards the upload with the given ID if it is still in progress.
func (u *backupUpload) discardIdleUpload(id string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.id == id {
		u.discard()
	}
}

func (u *backupUpload) discard() {
	u.idleTimer.Stop()
	_ = u.file.Close()
	_ = os.Remove(u.file.Name())
	u.id, u.file = "", nil
}
