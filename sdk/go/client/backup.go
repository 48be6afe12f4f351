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
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
)

// What a node may take until a backup begins, and for a whole restore, beyond
// Config.Timeout; and how long nothing may arrive of a backup that has begun.
const (
	backupTimeout      = 30 * time.Minute
	restoreTimeout     = 24 * time.Hour
	backupStallTimeout = time.Minute
)

// ProgressFunc is told how many bytes of a backup or a restore are done, of how many;
// total is -1 when that is not known. It is called by one goroutine, often.
type ProgressFunc func(done, total int64)

// BackupInfo describes a backup that was downloaded.
type BackupInfo struct {
	// Size is the length of the backup in bytes.
	Size int64
	// Anomalies is the number of intact rows that break a rule. They do not prevent a restore.
	// Verify lists them with repairs.
	Anomalies int
}

// Backup writes a backup of the whole cluster to a file: everything that was
// acknowledged before the call. The file appears at path, and takes the place of an
// older one, only when it is complete, has the checksum that the node gave, and is
// synced. progress may be nil.
func (c *Client) Backup(ctx context.Context, path string, progress ProgressFunc) (info BackupInfo, err error) {
	dir := filepath.Dir(path)
	file, err := os.CreateTemp(dir, "."+filepath.Base(path)+".*")
	if err != nil {
		if at, ok := errors.AsType[*os.PathError](err); ok {
			at.Path = path // not the temporary name, which nobody has given
		}
		return info, fmt.Errorf("back up: %w", err)
	}
	defer func() {
		if err != nil {
			_ = file.Close()
			_ = os.Remove(file.Name())
		}
	}()
	if info, err = c.BackupTo(ctx, file, progress); err != nil {
		return info, err
	}
	if err = errors.Join(file.Sync(), file.Close()); err != nil {
		return info, fmt.Errorf("back up: %w", err)
	}
	if err = os.Rename(file.Name(), path); err != nil {
		return info, fmt.Errorf("back up: %w", err)
	}
	return info, syncDir(dir)
}

// syncDir makes the name of a new file last.
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return fmt.Errorf("back up: %w", err)
	}
	defer d.Close()
	if err := d.Sync(); err != nil {
		return fmt.Errorf("back up: %w", err)
	}
	return nil
}

// BackupTo writes a backup to w. What w got is a backup only when the error is nil.
func (c *Client) BackupTo(ctx context.Context, w io.Writer, progress ProgressFunc) (info BackupInfo, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	resp, err := c.doWithRetry(ctx, request{
		method: http.MethodPost, path: "/v1/cluster/backup", longPollWait: backupTimeout, streamsResponse: true,
		header: http.Header{"Accept": {"application/octet-stream"}},
	})
	if err != nil {
		return info, err
	}
	defer resp.Body.Close()
	info.Anomalies, _ = strconv.Atoi(resp.Header.Get("Orrery-Anomalies")) // a proxy may have removed it
	stalled := time.AfterFunc(backupStallTimeout, func() { cancel(errRequestTimeout) })
	defer stalled.Stop()
	sum := sha256.New()
	from := &progressReader{r: resp.Body, totalBytes: resp.ContentLength, onProgress: func(done, total int64) {
		stalled.Reset(backupStallTimeout)
		if progress != nil {
			progress(done, total)
		}
	}}
	to := &errorTrackingWriter{w: io.MultiWriter(sum, w)}
	info.Size, err = io.Copy(to, from)
	switch {
	case to.err != nil:
		return info, fmt.Errorf("back up: %w", to.err)
	case errors.Is(context.Cause(ctx), errRequestTimeout):
		return info, interruptedBackupError(resp, info.Size, errRequestTimeout)
	case ctx.Err() != nil:
		return info, context.Cause(ctx)
	case err != nil:
		return info, interruptedBackupError(resp, info.Size, err)
	case !digestMatches(resp.Header.Get("Repr-Digest"), sum):
		return info, &Error{
			Status: resp.StatusCode, Code: CodeBadResponse,
			Detail: fmt.Sprintf("the backup arrived with another checksum than %s gave: it was changed on the way", responseNodeAddr(resp)),
			Hint:   "try again, and look at what is between here and the node",
		}
	}
	return info, nil
}

func interruptedBackupError(resp *http.Response, size int64, err error) *Error {
	return &Error{
		Code: CodeNoResponse, cause: err,
		Detail: fmt.Sprintf("the backup broke off after %d of %d bytes from %s", size, resp.ContentLength, responseNodeAddr(resp)),
		Hint:   "try again; the node's log may say why",
	}
}

// digestMatches compares a Repr-Digest header with a sum. A proxy may have removed it.
func digestMatches(header string, sum hash.Hash) bool {
	for part := range strings.SplitSeq(header, ",") {
		if text, ok := strings.CutPrefix(strings.TrimSpace(part), "sha-256=:"); ok {
			want, err := base64.StdEncoding.DecodeString(strings.TrimSuffix(text, ":"))
			return err == nil && bytes.Equal(want, sum.Sum(nil))
		}
	}
	return true
}

// RestoreOptions says how to restore. The zero value is fine.
type RestoreOptions struct {
	// PauseSchedules pauses all schedules of the backup, so that nothing fires which was
	// planned since it was made.
	PauseSchedules bool
	// Progress is told how much was sent; nil is fine.
	Progress ProgressFunc
}

// Restore replaces everything in the cluster with what a backup holds. The cluster
// checks the file before it replaces anything. When the error is of the code
// CodeNoResponse, look at the cluster: it may be restored, or not.
func (c *Client) Restore(ctx context.Context, path string, opts RestoreOptions) (*api.ClusterInfo, error) {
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
	query := url.Values{"confirm": {"true"}}
	if opts.PauseSchedules {
		query.Set("pause_schedules", "true")
	}
	r := request{
		method: http.MethodPost, path: "/v1/cluster/restore", longPollWait: restoreTimeout, query: query,
		header: http.Header{
			"Content-Type": {"application/octet-stream"},
			"Repr-Digest":  {"sha-256=:" + base64.StdEncoding.EncodeToString(sum.Sum(nil)) + ":"},
			// What is refused shall be refused before it is sent.
			"Expect": {"100-continue"},
		},
		bodySize: size,
		openBody: func() io.Reader {
			return &progressReader{r: io.NewSectionReader(file, 0, size), totalBytes: size, onProgress: opts.Progress}
		},
	}
	return requestAndDecodeNew[api.ClusterInfo](ctx, c, r)
}

// progressReader tells how much of it was read.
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

// errorTrackingWriter keeps the error of writing, to tell it from one of reading.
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
