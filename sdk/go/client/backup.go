package client

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/shared/atomicfs"
)

// These timeouts apply to backups and restores:
//   - backupTimeout plus Config.Timeout limits the wait for a backup download to start.
//   - restoreTimeout plus Config.Timeout limits a whole restore.
//   - backupStallTimeout limits how long a started download may receive no data.
const (
	backupTimeout      = 30 * time.Minute
	restoreTimeout     = 24 * time.Hour
	backupStallTimeout = time.Minute
)

// ProgressFunc receives the progress of a file transfer. done is the number of bytes
// transferred so far, and total is the full size, or -1 if it is unknown. The function is called
// frequently, from one goroutine at a time.
type ProgressFunc func(done, total int64)

// BackupInfo describes a backup that was downloaded.
type BackupInfo struct {
	// Size is the length of the backup in bytes.
	Size int64
	// Anomalies is the number of rows in the backup that are not corrupt but violate a consistency
	// rule. Such rows do not prevent a restore. [ClusterService.Verify] lists them with suggested repairs.
	Anomalies int
	// Diverged reports that the node had detected a data mismatch between nodes, so the backup may contain
	// incorrect data. See [RestoreOptions.AllowDiverged].
	Diverged bool
	// StaleSince is zero unless the node could not catch up with a leader. It is then the time of the
	// node's last change, and later changes may be missing from the backup.
	StaleSince time.Time
}

// Backup downloads a backup of the whole cluster to the file at path. The backup includes every
// write that was acknowledged before the call, unless [BackupInfo.StaleSince] is set. progress may be nil.
//
// If the download fails, an existing file at path is left unchanged. To guarantee this, Backup
// first writes to a temporary file, verifies the checksum and syncs the file to disk. Only then
// does Backup rename the temporary file to path.
func (s *ClusterService) Backup(ctx context.Context, path string, progress ProgressFunc) (info BackupInfo, err error) {
	err = atomicfs.WriteStream(path, func(w io.Writer) (err error) {
		info, err = s.BackupTo(ctx, w, progress)
		return err
	})
	return info, err
}

// BackupTo is like [ClusterService.Backup] but writes the backup to w. If it returns an error, the data
// written to w is incomplete or corrupt and must not be used.
func (s *ClusterService) BackupTo(ctx context.Context, w io.Writer, progress ProgressFunc) (info BackupInfo, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	resp, err := s.requestBackup(ctx)
	if err != nil {
		return info, err
	}
	defer resp.Body.Close()

	info.Anomalies, _ = strconv.Atoi(resp.Header.Get("Orrery-Anomalies")) // zero if a proxy removed the header
	info.Diverged = resp.Header.Get("Orrery-Diverged") == "true"
	info.StaleSince, _ = time.Parse(time.RFC3339, resp.Header.Get(staleSinceHeader))

	stallTimer := time.AfterFunc(backupStallTimeout, func() { cancel(errRequestTimeout) })
	defer stallTimer.Stop()
	sum := sha256.New()
	source := &progressReader{
		r:          resp.Body,
		totalBytes: resp.ContentLength,
		onProgress: func(done, total int64) {
			stallTimer.Reset(backupStallTimeout)
			if progress != nil {
				progress(done, total)
			}
		},
	}
	dest := &errorTrackingWriter{w: io.MultiWriter(sum, w)}

	info.Size, err = io.Copy(dest, source)
	switch {
	case dest.err != nil:
		return info, fmt.Errorf("back up: %w", dest.err)
	case errors.Is(context.Cause(ctx), errRequestTimeout):
		return info, interruptedBackupError(resp, info.Size, errRequestTimeout)
	case ctx.Err() != nil:
		return info, context.Cause(ctx)
	case err != nil:
		return info, interruptedBackupError(resp, info.Size, err)
	case !digestMatches(resp.Header.Get("Repr-Digest"), sum):
		return info, &Error{
			Status: resp.StatusCode,
			Code:   CodeBadResponse,
			Detail: fmt.Sprintf("the backup was corrupted in transit: its checksum does not match the one sent by %s",
				responseNodeAddr(resp)),
			Hint: "try again, and check any proxies between this client and the node",
		}
	}
	return info, nil
}

const staleSinceHeader = "Orrery-Stale-Since"

// requestBackup starts a download. It accepts a stale backup only if no other node is ready.
func (s *ClusterService) requestBackup(ctx context.Context) (*http.Response, error) {
	r := request{
		method:       http.MethodPost,
		path:         "/v1/cluster/backup",
		longPollWait: backupTimeout,
		header:       http.Header{"Accept": {"application/octet-stream"}},
	}.keptAlive()

	resp, err := s.client.openStream(ctx, r)
	if err != nil {
		return nil, err
	}

	if resp.Header.Get(staleSinceHeader) != "" && s.client.switchToReadyNode(ctx) {
		_ = resp.Body.Close()
		return s.client.openStream(ctx, r)
	}
	return resp, nil
}

func interruptedBackupError(resp *http.Response, size int64, err error) *Error {
	return &Error{
		Code:  CodeNoResponse,
		cause: err,
		Detail: fmt.Sprintf("the backup download was interrupted after %d of %d bytes from %s",
			size, resp.ContentLength, responseNodeAddr(resp)),
		Hint: "try again, and check the node's log for the cause",
	}
}

// digestMatches reports whether sum matches the SHA-256 digest in a Repr-Digest header. If the
// header has no SHA-256 digest, digestMatches returns true. A missing digest does not indicate
// corruption, because a proxy may have removed the header.
func digestMatches(header string, sum hash.Hash) bool {
	for part := range strings.SplitSeq(header, ",") {
		if text, ok := strings.CutPrefix(strings.TrimSpace(part), "sha-256=:"); ok {
			want, err := base64.StdEncoding.DecodeString(strings.TrimSuffix(text, ":"))
			return err == nil && bytes.Equal(want, sum.Sum(nil))
		}
	}
	return true
}

// RestoreOptions holds the options for [ClusterService.Restore]. The zero value is valid.
type RestoreOptions struct {
	// Unpaused makes the restored cluster continue without [ClusterService.Resume]. Restored jobs may
	// then immediately repeat their side effects, and retention soon deletes an old backup's history.
	Unpaused bool
	// AllowDiverged accepts a backup that was taken while its node reported divergence, meaning
	// that the nodes' data differed. By default, such a backup is rejected with the code
	// "backup_diverged".
	AllowDiverged bool
	// AllowIDReuse accepts the backup of an unrelated cluster even if this cluster has already
	// issued IDs. Those IDs may then name different jobs and runs. By default, such a backup is
	// rejected with the code "backup_unrelated".
	AllowIDReuse bool
	// Progress, if not nil, is called as the file is uploaded.
	Progress ProgressFunc
}

// Restore replaces all data in the cluster with the backup file at path. The cluster validates the
// file before it changes anything. Afterward, nothing runs or expires until [ClusterService.Resume].
//
// If the error's kind is job.Unknown, the restore may or may not have taken place. Check the
// cluster before you try again.
func (s *ClusterService) Restore(ctx context.Context, path string, opts RestoreOptions) (*api.ClusterInfo, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}
	defer file.Close()

	sum := sha256.New()
	size, err := io.Copy(sum, file)
	if err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}

	query := params{
		"confirm":        true,
		"paused":         strconv.FormatBool(!opts.Unpaused), // a string, so that false is sent too
		"allow_diverged": opts.AllowDiverged,
		"allow_id_reuse": opts.AllowIDReuse,
	}.encode()
	r := request{
		method:       http.MethodPost,
		path:         "/v1/cluster/restore",
		longPollWait: restoreTimeout,
		query:        query,
		header: http.Header{
			"Content-Type": {"application/octet-stream"},
			"Repr-Digest":  {"sha-256=:" + base64.StdEncoding.EncodeToString(sum.Sum(nil)) + ":"},
			// Let the node reject the request before the file is uploaded.
			"Expect": {"100-continue"},
		},
		bodySize: size,
		openBody: func() io.Reader {
			return &progressReader{r: io.NewSectionReader(file, 0, size), totalBytes: size, onProgress: opts.Progress}
		},
	}
	return fetch[api.ClusterInfo](ctx, s.client, r.keptAlive())
}

// progressReader calls onProgress after each read that returns data.
type progressReader struct {
	r                     io.Reader
	bytesRead, totalBytes int64
	onProgress            ProgressFunc
}

// Read implements io.Reader.
func (r *progressReader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	r.bytesRead += int64(n)
	if n > 0 && r.onProgress != nil {
		r.onProgress(r.bytesRead, r.totalBytes)
	}
	return n, err
}

// errorTrackingWriter remembers the errors that w returns, so that the caller of io.Copy can tell a
// failed write from a failed read.
type errorTrackingWriter struct {
	w   io.Writer
	err error
}

// Write implements io.Writer.
func (w *errorTrackingWriter) Write(p []byte) (int, error) {
	n, err := w.w.Write(p)
	if err != nil {
		w.err = err
	}
	return n, err
}
