package clusterapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"os"
	"reflect"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/textutil"
)

// Limits of backup downloads and uploads.
const (
	// maxRestoreBytes bounds the body of a restore, in bytes; the disk bounds it first.
	maxRestoreBytes = 1 << 40
	// TransferChunkTimeout limits the time for each chunk of a file, and minTransferBytesPerSecond the time
	// for the whole file, so that a slow client cannot hold disk space indefinitely.
	TransferChunkTimeout      = time.Minute
	transferChunkBytes        = 1 << 20
	minTransferBytesPerSecond = 1 << 20
	// restoreTimeout bounds the replacement once the file is there.
	restoreTimeout = time.Hour
)

// backupFileSchema is a file as a body.
type backupFileSchema struct{}

func (h *Handler) backupRoutes() []rest.Route {
	digest := rest.Param{Name: "Repr-Digest", In: "header", Kind: "string", Doc: "SHA-256 of the file (RFC 9530); a file that arrives otherwise is refused.", Example: "sha-256=:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=:"}
	return []rest.Route{
		{
			Method: http.MethodPost, Path: "/v1/cluster/backup", OperationID: "makeBackup", Tag: "cluster", Permission: access.Admin,
			Summary:          "Make a backup of the whole cluster in one file",
			Description:      "A copy of the database that holds everything that was acknowledged before the request; the work goes on meanwhile. The header Repr-Digest has its SHA-256, and Content-Length its size: an answer that is shorter is none. The header Orrery-Anomalies has the number of intact rows that break a rule; POST /v1/cluster/verify lists them with repairs. A node makes one at a time, when its disk has room for it, and cuts off who takes less than 1 MiB/s for long.",
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The file.", DocsByMediaType: map[string]string{rest.MediaBinary: "An SQLite database."}}},
			ErrorStatuses:    []int{http.StatusConflict, http.StatusServiceUnavailable, http.StatusInsufficientStorage},
			CurlExample:      `-X POST -fOJ $ORRERY/v1/cluster/backup`,
			Handle:           h.requireCluster(h.downloadBackup),
		},
		{
			Method: http.MethodPost, Path: "/v1/cluster/restore", OperationID: "restoreBackup", Tag: "cluster", Permission: access.Admin,
			Summary:     "Replace everything in the cluster with a backup",
			Description: "The file is checked before anything is replaced. Afterwards all nodes hold what it holds, and what was recorded since it was made is gone. Make a backup of the present first.",
			Params: []rest.Param{
				{Name: "confirm", Kind: "boolean", Doc: "Must be true: everything is replaced."},
				{Name: "pause_schedules", Kind: "boolean", Doc: "Pause all schedules of the backup, so that nothing fires which was planned since it was made. Resume each when you know that it may go on."},
				digest,
			},
			RequestBodyType: reflect.TypeFor[backupFileSchema](), RequestMediaTypes: []string{rest.MediaBinary},
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The cluster holds what the file holds.", JSONBodyType: reflect.TypeFor[api.ClusterInfo]()}},
			ErrorStatuses:    []int{http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity, http.StatusServiceUnavailable, http.StatusInsufficientStorage},
			CurlExample:      `-H 'Content-Type: application/octet-stream' -T backup.db -X POST "$ORRERY/v1/cluster/restore?confirm=true"`,
			Handle:           h.requireCluster(h.restoreBackup),
		},
	}
}

// downloadBackup sends a copy of the database. When it breaks off in the middle the
// connection is cut, so that nobody takes a part for the whole.
func (h *Handler) downloadBackup(response *rest.Response, r *http.Request, _ *rest.Query) error {
	if _, err := rest.NegotiateMediaType(r, rest.MediaBinary); err != nil {
		return err
	}
	if !h.backupMu.TryLock() {
		return job.Errorf(job.Conflict, "backup_runs", "this node is making another backup at the moment").
			WithHint("wait until it is done, or ask another node")
	}
	defer h.backupMu.Unlock()
	if err := h.checkDiskSpace(h.Machine.Stats().DatabaseBytes, backupSpaceHint); err != nil {
		return err
	}
	response.IsLongRunning = true
	start := time.Now()
	applied, _ := h.Machine.AppliedPosition()
	ctx, stop := disk.CancelWhenLow(r.Context(), h.tempDirOrDefault(), h.DiskReserveBytes)
	defer stop()
	file, anomalies, err := h.Cluster.Backup(ctx)
	if err != nil {
		return wrapBackupErrorIfDiskFull(ctx, err)
	}
	defer os.Remove(file.Name()) // not earlier, because the disk budget looks for it
	defer file.Close()
	sum := sha256.New()
	size, err := io.Copy(sum, ctxutil.NewReader(ctx, file))
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return wrapBackupErrorIfDiskFull(ctx, fmt.Errorf("read the backup: %w", err))
	}
	response.SetIndexHeader(applied)
	header := response.Header()
	header.Set("Content-Type", rest.MediaBinary)
	header.Set("Content-Length", strconv.FormatInt(size, 10))
	header.Set("Content-Disposition", `attachment; filename="orrery-`+start.UTC().Format("20060102T150405Z")+`.db"`)
	header.Set("Repr-Digest", formatDigestHeader(sum))
	header.Set("Orrery-Anomalies", strconv.Itoa(anomalies))
	header.Set("Cache-Control", "no-store")
	// The deadlines below stay on the connection, so it serves no other request.
	header.Set("Connection", "close")
	response.WriteHeader(http.StatusOK)
	rc := http.NewResponseController(response.ResponseWriter)
	// Interrupt a blocked write, so that a slow client cannot keep the copy on a full disk.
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
	transferStart := time.Now()
	for remaining := size; remaining > 0; {
		n, err := io.ReadFull(file, chunk[:min(remaining, transferChunkBytes)])
		if err != nil {
			h.Log.ErrorContext(r.Context(), "backup broke off", obs.Err(err))
			panic(http.ErrAbortHandler)
		}
		_ = rc.SetWriteDeadline(TransferChunkDeadline(transferStart, size-remaining))
		if err = ctx.Err(); err == nil {
			_, err = response.Write(chunk[:n])
		}
		if err != nil {
			if spaceErr, ok := errors.AsType[*disk.SpaceError](context.Cause(ctx)); ok {
				h.Log.ErrorContext(ctx, "backup broke off", obs.Err(spaceErr))
				panic(http.ErrAbortHandler)
			}
			return fmt.Errorf("send the backup after %s of %s: %w", textutil.FormatBytes(size-remaining), textutil.FormatBytes(size), err)
		}
		remaining -= int64(n)
	}
	h.Log.InfoContext(r.Context(), "backup sent", obs.Bytes(size), obs.Elapsed(time.Since(start)))
	return nil
}

// TransferChunkDeadline returns when a client must have transferred the next chunk of a file, given that it
// has transferred done bytes since start.
func TransferChunkDeadline(start time.Time, done int64) time.Time {
	overallDeadline := start.Add(TransferChunkTimeout + time.Duration(done/minTransferBytesPerSecond)*time.Second)
	if next := time.Now().Add(TransferChunkTimeout); next.Before(overallDeadline) {
		return next
	}
	return overallDeadline
}

// formatDigestHeader is the value of a Repr-Digest header.
func formatDigestHeader(sum hash.Hash) string {
	return "sha-256=:" + base64.StdEncoding.EncodeToString(sum.Sum(nil)) + ":"
}

// restoreBackup takes a file and lets the cluster replace its state with it.
func (h *Handler) restoreBackup(response *rest.Response, r *http.Request, q *rest.Query) error {
	confirmed, paused := q.Boolean("confirm", false), q.Boolean("pause_schedules", false)
	if err := q.Err(); err != nil {
		return err
	}
	if !confirmed {
		return &rest.HTTPError{Cause: job.Errorf(job.Invalid, "not_confirmed", "a restore replaces everything in the cluster with what the file holds").
			WithHint("make a backup of the present first; then send the request with ?confirm=true")}
	}
	if r.Header.Get("Content-Type") != "" { // curl -T sends none
		if _, err := rest.CheckContentType(r, rest.MediaBinary, "application/vnd.sqlite3"); err != nil {
			return err
		}
	}
	want, err := parseDigestHeader(r)
	if err != nil {
		return err
	}
	if !h.restoreMu.TryLock() {
		return job.Errorf(job.Conflict, "restore_runs", "this node is taking another restore at the moment").WithHint("wait until it is done")
	}
	defer h.restoreMu.Unlock()
	response.IsLongRunning = true
	file, err := h.receiveRestoreFile(response, r, want)
	if err != nil {
		return err
	}
	defer os.Remove(file)
	// From here on the client's leaving changes nothing: it ends as a whole.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), restoreTimeout)
	defer cancel()
	anomalies, err := h.Cluster.Restore(ctx, file, cluster.RestoreOptions{PauseSchedules: paused, MayMoveFile: true})
	if err != nil {
		if errors.Is(err, job.ErrOutcomeUnknown) {
			e := *job.ErrOutcomeUnknown
			e.Message = "leadership changed during the restore: the cluster holds what the file holds, or is as it was"
			e.Hint = "look at it; restoring the same file again does no harm"
			return &e
		}
		return err
	}
	info := h.clusterInfoAndSetIndex(response, r)
	info.Anomalies = anomalies
	return response.WriteJSON(http.StatusOK, info)
}

// parseDigestHeader reads which SHA-256 the client says that the body has; nil when it
// says none.
func parseDigestHeader(r *http.Request) ([]byte, error) {
	for _, name := range []string{"Repr-Digest", "Content-Digest"} {
		for part := range strings.SplitSeq(r.Header.Get(name), ",") {
			text, ok := strings.CutPrefix(strings.TrimSpace(part), "sha-256=:")
			if !ok {
				continue
			}
			sum, err := base64.StdEncoding.DecodeString(strings.TrimSuffix(text, ":"))
			if err != nil || len(sum) != sha256.Size || !strings.HasSuffix(text, ":") {
				return nil, rest.InvalidHeader(name, "must be a SHA-256 such as sha-256=:…: with the sum in base64")
			}
			return sum, nil
		}
	}
	return nil, nil
}

// receiveRestoreFile writes the body into a file and returns its path. The caller removes it.
func (h *Handler) receiveRestoreFile(response *rest.Response, r *http.Request, want []byte) (_ string, err error) {
	if r.ContentLength > maxRestoreBytes {
		return "", rest.TooLarge("", fmt.Sprintf("the body is %s; the limit is %s", textutil.FormatBytes(r.ContentLength), textutil.FormatBytes(maxRestoreBytes)))
	}
	if err := h.checkDiskSpace(r.ContentLength, restoreSpaceHint); err != nil {
		return "", err
	}
	file, err := os.CreateTemp(h.TempDir, "restore-*.db")
	if err != nil {
		return "", fmt.Errorf("take a restore: %w", err)
	}
	defer func() {
		err = errors.Join(err, file.Close())
		if err != nil {
			_ = os.Remove(file.Name())
		}
	}()
	sum := sha256.New()
	size, err := h.copyRestoreBody(response, r, io.MultiWriter(file, sum))
	switch {
	case errors.Is(err, syscall.ENOSPC):
		return "", newDiskFullError(restoreSpaceHint, "the disk of this node became full after %s of the file", textutil.FormatBytes(size))
	case err != nil:
		return "", err
	case size == 0:
		return "", rest.Invalid("no_body", "the request has no body; send the file that a backup gave")
	case want != nil && !bytes.Equal(want, sum.Sum(nil)):
		return "", rest.Invalid("digest_mismatch", "the body is not what its digest says: it was changed on the way; send it again")
	}
	return file.Name(), nil
}

// copyRestoreBody copies the body while the client goes on sending and the disk has room.
func (h *Handler) copyRestoreBody(response *rest.Response, r *http.Request, to io.Writer) (size int64, err error) {
	rc := http.NewResponseController(response.ResponseWriter)
	chunk := make([]byte, transferChunkBytes)
	start := time.Now()
	for {
		_ = rc.SetReadDeadline(TransferChunkDeadline(start, size))
		n, err := r.Body.Read(chunk)
		size += int64(n)
		if n > 0 {
			if err := h.checkDiskSpace(max(r.ContentLength-size, 0)+int64(n), restoreSpaceHint); err != nil {
				return size, err
			}
			if _, err := to.Write(chunk[:n]); err != nil {
				return size, fmt.Errorf("take a restore: %w", err)
			}
		}
		switch {
		case errors.Is(err, io.EOF): // a body that breaks off ends with another error
			return size, nil
		case errors.Is(err, os.ErrDeadlineExceeded):
			return size, rest.Invalid("slow_body", "the body comes too slowly: nothing for %s, or less than %s a second", TransferChunkTimeout, textutil.FormatBytes(minTransferBytesPerSecond))
		case err != nil:
			return size, rest.Invalid("broken_body", "the body ended early")
		case size > maxRestoreBytes:
			return size, rest.TooLarge("", "the body is longer than the limit of "+textutil.FormatBytes(maxRestoreBytes))
		}
	}
}

const (
	backupSpaceHint  = "add disk space, or send the request to a node that has more; deleting runs and finished jobs makes a backup smaller"
	restoreSpaceHint = "add disk space, or restore into a new, empty cluster whose disks hold two copies of the backup and the disk reserve"
)

func (h *Handler) tempDirOrDefault() string { return cmp.Or(h.TempDir, os.TempDir()) }

// checkDiskSpace returns an error with the given hint if more bytes do not fit into the scratch directory.
func (h *Handler) checkDiskSpace(more int64, hint string) error {
	free, err := disk.FreeBytes(h.tempDirOrDefault())
	if err != nil {
		return err
	}
	more = max(more, 0)
	if need := backupfile.FreeBytesNeeded(more, h.DiskReserveBytes()); free < need {
		return newDiskFullError(hint, "the disk of this node has %s free and needs %s: %s for the file, and %s that must remain free",
			textutil.FormatBytes(free), textutil.FormatBytes(need), textutil.FormatBytes(more), textutil.FormatBytes(need-more))
	}
	return nil
}

// wrapBackupErrorIfDiskFull returns err, or a disk_full error if disk.CancelWhenLow canceled ctx.
func wrapBackupErrorIfDiskFull(ctx context.Context, err error) error {
	if spaceErr, ok := errors.AsType[*disk.SpaceError](context.Cause(ctx)); ok {
		return newDiskFullError(backupSpaceHint, "the backup was aborted, because the free disk space of this node fell to %s", textutil.FormatBytes(spaceErr.FreeBytes))
	}
	return err
}

func newDiskFullError(hint, format string, args ...any) error {
	return &rest.HTTPError{
		Cause:          job.Errorf(job.Unavailable, "disk_full", format, args...).WithHint("%s", hint),
		StatusOverride: http.StatusInsufficientStorage,
	}
}

// Schema implements huma.SchemaProvider.
func (backupFileSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeString, Format: "binary", Description: "The file that a backup gave."}
}
