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

// methodRestore brings a backup to the leader, in pieces; the last one has it
// restored.
const methodRestore = "cluster.restore"

const (
	// uploadChunkBytes is how much of a backup one request carries, in bytes.
	uploadChunkBytes = 256 << 10
	// uploadIdleTimeout is how long the leader waits for the next piece.
	uploadIdleTimeout = time.Minute
)

// uploadChunk is a part of a backup on its way to the leader.
type uploadChunk struct {
	// ID tells one upload from another.
	ID string `json:"id"`
	// Size is the size of the whole file, and Offset is the position of Data in it.
	Size   int64  `json:"size"`
	Offset int64  `json:"offset"`
	Data   []byte `json:"data,omitempty"`
	// SHA256 is the SHA-256 of the whole file, in the last piece only.
	SHA256 string `json:"sum,omitempty"`
	// Options is with the last piece, too.
	Options RestoreOptions `json:"how,omitzero"`
}

// uploadReply is the reply to an uploadChunk.
type uploadReply struct {
	// Index is where the log is after the restore; 0 as long as pieces are missing.
	Index uint64 `json:"index,omitempty"`
	// Anomalies is the number of anomalies in the restored backup.
	Anomalies int `json:"anomalies,omitempty"`
}

// backupUpload is the backup that a leader is receiving. There is one at a time.
type backupUpload struct {
	mu        sync.Mutex
	id        string
	file      *os.File
	hasher    hash.Hash
	offset    int64
	idleTimer *time.Timer
}

func (re *restorer) restoreHandlers() map[string]Handler {
	return map[string]Handler{methodRestore: peers.JSONHandler(re.handleUploadChunk)}
}

// sendBackup sends a backup to the leader and has it restored. It returns the index
// behind it.
func (re *restorer) sendBackup(ctx context.Context, leader, path string, info backupfile.Info, opts RestoreOptions) (uploadReply, error) {
	f, err := os.Open(path)
	if err != nil {
		return uploadReply{}, job.Errorf(job.Invalid, "backup_unreadable", "the file %s cannot be read (%v)", path, err)
	}
	defer f.Close()
	sum := sha256.New()
	p := uploadChunk{ID: rand.Text(), Size: info.Size, Data: make([]byte, uploadChunkBytes)}
	buffer := p.Data
	for p.Offset < p.Size {
		k, err := io.ReadFull(f, buffer)
		if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			return uploadReply{}, fmt.Errorf("read the backup: %w", err)
		}
		p.Data = buffer[:k]
		sum.Write(p.Data)
		if _, err := peers.CallJSON[uploadReply](ctx, re.cfg.Peers, leader, methodRestore, p); err != nil {
			if job.KindOf(err) == job.Unknown { // nothing was restored by a piece alone
				err = job.Errorf(job.Unavailable, codeUnreachable, "the leader was lost while the backup was sent to it")
			}
			return uploadReply{}, err
		}
		p.Offset += int64(k)
	}
	p.Options = opts
	p.Data, p.SHA256 = nil, hex.EncodeToString(sum.Sum(nil))
	return peers.CallJSON[uploadReply](ctx, re.cfg.Peers, leader, methodRestore, p)
}

// handleUploadChunk takes a piece of a backup from another node.
func (re *restorer) handleUploadChunk(ctx context.Context, _ string, p uploadChunk) (uploadReply, error) {
	if re.node.leaderTerm.Load() == 0 {
		return uploadReply{}, job.ErrNotLeader
	}
	if p.SHA256 == "" {
		return uploadReply{}, re.upload.writeChunk(re.node.snapshots, &p)
	}
	path, err := re.upload.finish(&p)
	if err != nil {
		return uploadReply{}, err
	}
	anomalies, err := re.restoreOnLeader(ctx, path, p.Options)
	if err != nil {
		return uploadReply{}, err
	}
	applied, _ := re.cfg.Machine.AppliedPosition()
	return uploadReply{Index: applied, Anomalies: anomalies}, nil
}

func (u *backupUpload) writeChunk(s *snapshot.Store, p *uploadChunk) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case p.Offset == 0 && u.id == "":
		f, err := s.CreateBackupFile(p.Size)
		if err != nil {
			return err
		}
		u.id, u.file, u.hasher, u.offset = p.ID, f, sha256.New(), 0
		u.idleTimer = time.AfterFunc(uploadIdleTimeout, func() { u.expire(p.ID) })
	case u.id != "" && u.id != p.ID:
		return job.Errorf(job.Conflict, "restore_running", "another backup is being sent to the leader at the moment").WithHint("try again in a minute")
	case u.id == "" || p.Offset != u.offset:
		return job.Errorf(job.Unavailable, "restore_interrupted", "the backup did not reach the leader in one piece").WithHint("try again")
	}
	u.idleTimer.Reset(uploadIdleTimeout)
	if u.offset+int64(len(p.Data)) > p.Size {
		u.discard()
		return job.Errorf(job.Invalid, "backup_damaged", "more came than was announced")
	}
	if _, err := u.file.Write(p.Data); err != nil {
		u.discard()
		return err
	}
	u.hasher.Write(p.Data)
	u.offset += int64(len(p.Data))
	return nil
}

// finish returns the file when it is whole.
func (u *backupUpload) finish(p *uploadChunk) (path string, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.id == "" || u.id != p.ID || u.offset != p.Size || hex.EncodeToString(u.hasher.Sum(nil)) != p.SHA256 {
		if u.id == p.ID {
			u.discard()
		}
		return "", job.Errorf(job.Unavailable, "restore_interrupted", "the backup did not reach the leader in one piece").WithHint("try again")
	}
	path = u.file.Name()
	err = u.file.Close()
	u.id, u.file = "", nil
	u.idleTimer.Stop()
	return path, err
}

// expire drops an upload that doesn't go on.
func (u *backupUpload) expire(id string) {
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
