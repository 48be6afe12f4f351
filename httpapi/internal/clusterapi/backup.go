package clusterapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sys/bulkio"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/text/remedy"
)

// Limits of backup downloads and uploads.
const (
	// TransferChunkTimeout limits the time to transfer each chunk of a file, so that a stalled client does not
	// keep a temporary file on disk.
	TransferChunkTimeout = time.Minute
	transferChunkBytes   = 1 << 20
	maxReleaseWait       = 10 * time.Second
	// restoreTimeout limits the time that a restore may take after the file has been uploaded.
	restoreTimeout = time.Hour
)

// backupFileSchema describes a backup file as a request body in the OpenAPI document.
type backupFileSchema struct{}

func (h *Handler) backupRoutes() []rest.Route {
	digest := rest.Param{
		Name:    "Repr-Digest",
		In:      "header",
		Doc:     "The SHA-256 digest of the file (RFC 9530). The upload is rejected if it does not match.",
		Example: "sha-256=:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=:",
	}
	return []rest.Route{
		{
			Pattern:     "POST /v1/cluster/backup",
			OperationID: "createBackup",
			Permission:  access.Backup,
			Summary:     "Create a backup",
			Description: "Returns a copy of the database that includes every write acknowledged before the request. " +
				"A node that cannot catch up with a leader returns its own copy with the Orrery-Stale-Since header, an RFC 3339 time after which changes may be missing. " +
				"Verify the download against the Repr-Digest (SHA-256) and Content-Length headers, because a truncated file is not a valid backup. " +
				"The Orrery-Anomalies header is the number of database rows that are intact but fail a validation check. " +
				"Use POST /v1/cluster/verify to list them with suggested repairs. " +
				"The header `Orrery-Diverged: true` means that the node has detected a data mismatch between nodes, so the backup may contain incorrect data. " +
				"Returns 409 if the node is already creating a backup and 507 if it lacks disk space. " +
				"The node closes the connection if the download stalls for a minute.",
			NoRequestID: true,
			SuccessResponses: []rest.ResponseSpec{{
				Status:          http.StatusOK,
				Doc:             "The backup file.",
				DocsByMediaType: map[string]string{rest.MediaBinary: "An SQLite database, compressed with Zstandard. A node with --backup-encrypt-to also encrypts it with age."},
			}},
			ErrorStatuses: []int{http.StatusInsufficientStorage},
			CurlExample:   `-X POST -fOJ $ORRERY/v1/cluster/backup`,
			Handler:       rest.Raw(h.downloadBackup),
		},
		{
			Pattern:     "POST /v1/cluster/restore",
			OperationID: "restoreBackup",
			Permission:  access.Admin,
			Summary:     "Restore a backup",
			Description: "Validates the file, and then replaces the state of every node with its contents, and pauses the cluster. " +
				"All changes made since the backup was created are lost, so back up the current state first.",
			Params: []rest.Param{
				{
					Name:      "confirm",
					Kind:      "boolean",
					Required:  true,
					NoDefault: true,
					Doc:       "Must be true, to confirm that all data in the cluster will be replaced.",
				},
				{
					Name: "paused",
					Kind: "boolean",
					Doc: "Pause dispatch, schedules, workflow runs, expiry and retention until POST /v1/cluster/resume. " +
						"If false, restored jobs may immediately repeat their side effects, and retention soon deletes an old backup's history. Defaults to true.",
				},
				{
					Name: "allow_diverged",
					Kind: "boolean",
					Doc:  "Accept a backup even if the node that created it had detected a data mismatch between nodes. Such a backup may contain incorrect data. Defaults to false.",
				},
				{
					Name: "allow_id_reuse",
					Kind: "boolean",
					Doc: "Accept the backup of an unrelated cluster even if this cluster has already issued IDs. Those IDs may then name different jobs and runs. " +
						"Defaults to false, which rejects such a backup with 409 `backup_unrelated`.",
				},
				digest,
			},
			RequestBodyType:   reflect.TypeFor[backupFileSchema](),
			NoRequestID:       true,
			RequestMediaTypes: []string{rest.MediaBinary},
			Returns:           "The backup was restored.",
			ErrorStatuses:     []int{http.StatusUnprocessableEntity, http.StatusGatewayTimeout, http.StatusInsufficientStorage},
			CurlExample:       `-H 'Content-Type: application/octet-stream' -T backup.db -X POST "$ORRERY/v1/cluster/restore?confirm=true"`,
			Handler:           rest.Out(h.restoreBackup),
		},
	}
}

// catchUpOrMarkStale waits for all acknowledged writes, or else reports how old this node's data is.
func (h *Handler) catchUpOrMarkStale(x *rest.Exchange) error {
	if h.TryCatchUp(x.Context()) {
		return nil
	}
	lastChange := h.Machine.LastEntryTime()
	if lastChange == 0 {
		return job.ErrNotLeader // an empty backup could replace a useful one
	}
	x.Header().Set("Orrery-Stale-Since", lastChange.Time().UTC().Format(time.RFC3339))
	return nil
}

// downloadBackup sends a copy of the database. If the transfer fails partway, it aborts the
// connection so that the client cannot mistake a partial file for a complete backup.
func (h *Handler) downloadBackup(x *rest.Exchange) error {
	if _, err := x.Negotiate(rest.MediaBinary); err != nil {
		return err
	}

	if !h.backupMu.TryLock() {
		return job.Errorf(job.Conflict, "backup_in_progress", "this node is already creating a backup").
			WithHint("wait for it to finish, or send the request to another node")
	}
	unlock := sync.OnceFunc(h.backupMu.Unlock)
	defer unlock()
	if err := h.checkDiskSpace(h.Machine.Stats().DatabaseBytes, backupSpaceHint); err != nil {
		return err
	}

	x.IsLongRunning = true
	start := time.Now()
	if err := h.catchUpOrMarkStale(x); err != nil {
		return err
	}

	applied, _ := h.Machine.AppliedPosition()
	ctx, stop := disk.CancelWhenLow(x.Context(), h.tempDirOrDefault(), h.DiskReserveBytes)
	defer stop()
	sum := sha256.New()
	file, anomalies, err := h.Cluster.Backup(ctx, sum)
	if err != nil {
		return wrapBackupErrorIfDiskFull(ctx, err)
	}

	// release deletes the copy and allows the next backup. sendBackup calls it before the last chunk,
	// and the deferred call covers the error paths.
	release := sync.OnceFunc(func() {
		_ = file.Close() // close first, because the disk budget cannot see a deleted file that is still open
		_ = bulkio.Remove(file.Name())
		unlock()
	})
	defer release()

	if err := x.CheckNotRevoked(); err != nil { // this node may have caught up since it checked the token
		return err
	}
	size, err := file.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return wrapBackupErrorIfDiskFull(ctx, fmt.Errorf("read the backup: %w", err))
	}

	x.SetIndexHeader(applied)
	header := x.Header()
	header.Set("Content-Type", rest.MediaBinary)
	header.Set("Content-Length", strconv.FormatInt(size, 10))
	header.Set("Content-Disposition", `attachment; filename="orrery-`+start.UTC().Format("20060102T150405Z")+`.db.zst"`)
	header.Set("Repr-Digest", "sha-256=:"+base64.StdEncoding.EncodeToString(sum.Sum(nil))+":")
	header.Set("Orrery-Anomalies", strconv.Itoa(anomalies))
	if h.Machine.MayHaveDiverged() {
		header.Set("Orrery-Diverged", "true")
	}
	header.Set("Cache-Control", "no-store")

	if err := h.sendBackup(ctx, x, file, size, release); err != nil {
		return err
	}
	h.Log.InfoContext(x.Context(), "backup sent", obs.Bytes(size), obs.Elapsed(time.Since(start)))
	return nil
}

// sendBackup writes the file as the response body. It calls release before it writes the last chunk.
func (h *Handler) sendBackup(ctx context.Context, x *rest.Exchange, file io.Reader, size int64, release func()) error {
	// Close the connection after this response. The write deadlines that are set below stay on the
	// connection, and could make a later request fail.
	x.Header().Set("Connection", "close")
	x.WriteHeader(http.StatusOK)
	rc := http.NewResponseController(x.ResponseWriter)

	// Interrupt any blocked write when ctx is cancelled. Low disk space cancels ctx, and the
	// database copy must then be deleted promptly. A slow client could otherwise delay the deletion
	// by keeping this handler blocked.
	interrupted := make(chan struct{})
	disarm := context.AfterFunc(ctx, func() {
		defer close(interrupted)
		_ = rc.SetWriteDeadline(time.Now())
	})
	defer func() {
		if !disarm() {
			<-interrupted
		}
	}()

	chunk := make([]byte, transferChunkBytes)
	for remaining := size; remaining > 0; {
		n, err := io.ReadFull(file, chunk[:min(remaining, transferChunkBytes)])
		if err != nil {
			h.Log.ErrorContext(x.Context(), "backup download aborted", obs.Err(err))
			panic(http.ErrAbortHandler)
		}
		if int64(n) == remaining {
			// Release the backup before sending the last chunk, because a client that has the whole file
			// may immediately request another backup. Limit the wait, so that the client does not time
			// out while a huge file is deleted.
			runAndWait(release, maxReleaseWait)
		}

		_ = rc.SetWriteDeadline(time.Now().Add(TransferChunkTimeout))
		err = ctx.Err()
		if err == nil {
			_, err = x.Write(chunk[:n])
		}
		if err != nil {
			if spaceErr, ok := errors.AsType[*disk.CopySpaceError](context.Cause(ctx)); ok {
				h.Log.ErrorContext(ctx, "backup download aborted", obs.Err(spaceErr))
				panic(http.ErrAbortHandler)
			}
			return fmt.Errorf("send the backup: failed after %s of %s: %w",
				textutil.FormatBytes(size-remaining), textutil.FormatBytes(size), err)
		}
		remaining -= int64(n)
	}

	_ = rc.Flush() // send the last chunk now, because the caller's deferred release may block
	return nil
}

// runAndWait calls f in a new goroutine, and waits until f returns or the timeout passes.
func runAndWait(f func(), timeout time.Duration) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	chanutil.WaitTimeout(done, timeout)
}

// restoreBackup receives a backup file and replaces the cluster's state with it.
func (h *Handler) restoreBackup(x *rest.Exchange) (*api.ClusterInfo, error) {
	q := x.Query
	confirmed := q.Boolean("confirm", false)
	opts := cluster.RestoreOptions{
		Paused:        q.Boolean("paused", true),
		AllowDiverged: q.Boolean("allow_diverged", false),
		AllowIDReuse:  q.Boolean("allow_id_reuse", false),
		MayMoveFile:   true,
	}
	if err := q.Err(); err != nil {
		return nil, err
	}

	if !confirmed {
		return nil, &rest.HTTPError{Cause: job.Errorf(job.Invalid, "not_confirmed", "a restore replaces all data in the cluster and must be confirmed").
			WithHint("back up the current state first, then repeat the request with ?confirm=true")}
	}
	if x.Request.Header.Get("Content-Type") != "" { // the header is optional, because curl -T does not send it
		if _, err := rest.CheckContentType(x.Request, rest.MediaBinary, "application/vnd.sqlite3", "application/zstd"); err != nil {
			return nil, err
		}
	}

	digest, err := parseDigestHeader(x.Request)
	if err != nil {
		return nil, err
	}

	if !h.restoreMu.TryLock() {
		return nil, job.Errorf(job.Conflict, "restore_in_progress", "this node is already restoring a backup").
			WithHint("wait for it to finish")
	}
	defer h.restoreMu.Unlock()

	x.IsLongRunning = true
	x.Audit.AddArgument("paused", opts.Paused)
	x.Audit.AddArgument("allow_diverged", opts.AllowDiverged)
	x.Audit.AddArgument("allow_id_reuse", opts.AllowIDReuse)
	file, err := h.receiveRestoreFile(x, digest)
	if err != nil {
		return nil, err
	}
	defer os.Remove(file)

	// Once the upload is complete, the restore continues even if the client disconnects.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(x.Context()), restoreTimeout)
	defer cancel()
	checkSpace := func(size int64) error { return h.checkDiskSpace(size, restoreSpaceHint) }
	if err := backupfile.Decompress(ctx, file, checkSpace); err != nil {
		return nil, err
	}
	if err := x.CheckNotRevoked(); err != nil {
		return nil, err
	}

	anomalies, err := h.Cluster.Restore(ctx, file, opts)
	if errors.Is(err, job.ErrOutcomeUnknown) {
		unknown := *job.ErrOutcomeUnknown
		unknown.Message = "leadership changed during the restore; the cluster is either fully restored or unchanged"
		unknown.Hint = "check the cluster's data; it is safe to restore the same file again"
		return nil, &unknown
	}
	if err != nil {
		return nil, err
	}

	info := h.clusterInfoAndSetIndex(x)
	info.Anomalies = anomalies
	return info, nil
}

// parseDigestHeader returns the SHA-256 digest from the Repr-Digest or Content-Digest header, or
// nil if neither header has one.
func parseDigestHeader(r *http.Request) ([]byte, error) {
	for _, name := range []string{"Repr-Digest", "Content-Digest"} {
		for part := range strings.SplitSeq(r.Header.Get(name), ",") {
			text, ok := strings.CutPrefix(strings.TrimSpace(part), "sha-256=:")
			if !ok {
				continue
			}
			sum, err := base64.StdEncoding.DecodeString(strings.TrimSuffix(text, ":"))
			if err != nil || len(sum) != sha256.Size || !strings.HasSuffix(text, ":") {
				return nil, rest.InvalidHeader(name, "must be a base64-encoded SHA-256 digest in the form sha-256=:…:")
			}
			return sum, nil
		}
	}
	return nil, nil
}

// receiveRestoreFile writes the request body to a temporary file and returns the file's path. It
// checks the file against the given SHA-256 digest, unless the digest is nil. The caller must
// remove the file.
func (h *Handler) receiveRestoreFile(x *rest.Exchange, digest []byte) (_ string, err error) {
	if err := h.checkDiskSpace(x.Request.ContentLength, restoreSpaceHint); err != nil {
		return "", err
	}

	file, err := os.CreateTemp(h.TempDir, "restore-*.db")
	if err != nil {
		return "", fmt.Errorf("create a temporary file for the restore: %w", err)
	}
	defer func() {
		err = errors.Join(err, file.Close())
		if err != nil {
			_ = os.Remove(file.Name())
		}
	}()

	sum := sha256.New()
	w := bulkio.NewWriter(file)
	dst := io.Writer(w)
	if digest != nil {
		dst = io.MultiWriter(dst, sum)
	}
	size, err := h.copyRestoreBody(x, dst)
	err = cmp.Or(err, w.Wait())

	switch {
	case errors.Is(err, syscall.ENOSPC):
		return "", newDiskFullError(restoreSpaceHint, "this node ran out of disk space after receiving %s of the backup",
			textutil.FormatBytes(size))
	case err != nil:
		return "", err
	case size == 0:
		return "", rest.BadRequest("no_body", "the request body is empty; send a backup file")
	case digest != nil && !bytes.Equal(digest, sum.Sum(nil)):
		return "", rest.BadRequest("digest_mismatch", "the body does not match its digest and may have been corrupted in transit; send it again")
	}
	return file.Name(), nil
}

// copyRestoreBody copies the request body to the writer. It fails if the client stalls or
// disk space runs low.
func (h *Handler) copyRestoreBody(x *rest.Exchange, dst io.Writer) (size int64, err error) {
	rc := http.NewResponseController(x.ResponseWriter)
	chunk := make([]byte, transferChunkBytes)
	for {
		_ = rc.SetReadDeadline(time.Now().Add(TransferChunkTimeout))
		n, err := x.Request.Body.Read(chunk)
		size += int64(n)
		if n > 0 {
			// Check for room for this chunk and the rest of the body. ContentLength is -1 if it is
			// unknown.
			unwritten := max(x.Request.ContentLength-size, 0) + int64(n)
			if err := h.checkDiskSpace(unwritten, restoreSpaceHint); err != nil {
				return size, err
			}
			if _, err := dst.Write(chunk[:n]); err != nil {
				return size, fmt.Errorf("write the uploaded backup: %w", err)
			}
		}

		switch {
		case errors.Is(err, io.EOF): // the body is complete; a truncated body would cause a different error
			return size, nil
		case errors.Is(err, os.ErrDeadlineExceeded):
			return size, rest.BadRequest("body_timeout", "the upload timed out: no data arrived for %s", TransferChunkTimeout)
		case err != nil:
			return size, rest.BadRequest("incomplete_body", "the request body was truncated")
		}
	}
}

const (
	backupSpaceHint  = "add disk space, or send the request to a node that has more free space; deleting runs and finished jobs makes a backup smaller"
	restoreSpaceHint = "add disk space, or rebuild the cluster on disks that have room for twice the backup's uncompressed size plus the disk reserve: " + remedy.RebuildSteps
)

func (h *Handler) tempDirOrDefault() string { return cmp.Or(h.TempDir, os.TempDir()) }

// checkDiskSpace checks that a file of the given size in bytes fits in the temporary directory
// without using the disk space that must remain free. If the file does not fit, it returns an error
// with the given hint.
func (h *Handler) checkDiskSpace(size int64, hint string) error {
	free, err := disk.FreeBytes(h.tempDirOrDefault())
	if err != nil {
		return err
	}

	size = max(size, 0)
	if need := backupfile.FreeBytesNeeded(size, h.DiskReserveBytes()); free < need {
		return newDiskFullError(hint, "this node has %s of free disk space but needs %s: %s for the file and %s that must remain free",
			textutil.FormatBytes(free), textutil.FormatBytes(need), textutil.FormatBytes(size), textutil.FormatBytes(need-size))
	}
	return nil
}

// wrapBackupErrorIfDiskFull returns a disk_full error if ctx was cancelled because of low disk
// space (see disk.CancelWhenLow). Otherwise, it returns err unchanged.
func wrapBackupErrorIfDiskFull(ctx context.Context, err error) error {
	if spaceErr, ok := errors.AsType[*disk.CopySpaceError](context.Cause(ctx)); ok {
		return newDiskFullError(backupSpaceHint, "the backup was aborted because free disk space on this node fell to %s",
			textutil.FormatBytes(spaceErr.FreeBytes))
	}
	return err
}

func newDiskFullError(hint, format string, args ...any) error {
	return rest.WithStatus(http.StatusInsufficientStorage,
		job.Errorf(job.Unavailable, "disk_full", format, args...).WithHint("%s", hint))
}

// Schema implements huma.SchemaProvider.
func (backupFileSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{
		Type:        huma.TypeString,
		Format:      "binary",
		Description: "A backup file created by POST /v1/cluster/backup.",
	}
}
