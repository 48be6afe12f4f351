package artifactapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

const (
	maxNameBytes = 255
	// chunkTimeout is how long a client may take to send or receive one chunk.
	chunkTimeout = time.Minute
	// transferMemoryBytes is the reservation for one upload or download: a chunk and its encoding.
	transferMemoryBytes = 2 * model.ArtifactChunkBytes
	// retryDelay is the time between two proposals of the same command.
	retryDelay = 100 * time.Millisecond
	// chunkPauseFactor is the ratio of the pause after a chunk to the time of its commit. The pause
	// also covers the background writes of the chunk to the log file and the database.
	chunkPauseFactor = 3
	// maxChunkPause limits the pause after a chunk, so that an election does not cause a long one.
	maxChunkPause = 250 * time.Millisecond
	// abortTimeout limits the time spent on deleting a failed upload. If the deletion fails, the
	// leader deletes the upload when it expires.
	abortTimeout = 10 * time.Second
)

// upload stores the request body as an artifact. It commits a command that starts the upload, and then
// the content in chunks. If the artifact already exists, no content is stored. If the upload fails after
// it may have started, upload deletes what was stored.
func (h *Handler) upload(x *rest.Exchange) (*api.Artifact, error) {
	start, err := h.parseUpload(x.Request, x.Query, x.Name)
	if err != nil {
		return nil, err
	}

	if !x.Memory.Grow(memory.Transfer, transferMemoryBytes) {
		return nil, rest.ErrTooManyStreams
	}
	ctx, stop, err := x.RegisterLongRequest()
	if err != nil {
		return nil, err
	}
	defer stop()

	rc := http.NewResponseController(x.ResponseWriter)
	// Interrupt a blocked read of the body when ctx ends.
	stopInterrupt := context.AfterFunc(ctx, func() { _ = rc.SetReadDeadline(time.Now()) })
	defer stopInterrupt()

	result, err := h.propose(ctx, x, start)
	switch {
	case err != nil && job.KindOf(err) != job.Unknown:
		return nil, err // the upload certainly did not start, so there is nothing to delete
	case result.Existing:
		// A client that sent no Expect header may not read the response until it has sent the whole
		// body.
		if x.Request.Header.Get("Expect") == "" {
			discardBody(ctx, x)
		}
		return h.get(x)
	case err == nil:
		err = h.storeContent(ctx, x, start)
	}

	if err != nil {
		abortCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		_, _ = h.propose(abortCtx, x, &command.DeleteArtifact{Name: start.Upload})
		x.Committed = false // the committed chunks have no lasting effect
		return nil, err
	}
	x.Locate(x.Request.URL.EscapedPath(), false)
	return h.get(x)
}

// discardBody reads the request body until it ends or fails, or until ctx is done.
func discardBody(ctx context.Context, x *rest.Exchange) {
	rc := http.NewResponseController(x.ResponseWriter)
	for ctx.Err() == nil {
		_ = rc.SetReadDeadline(time.Now().Add(chunkTimeout))
		if _, err := io.CopyN(io.Discard, x.Request.Body, model.ArtifactChunkBytes); err != nil {
			return
		}
	}
}

// parseUpload validates an upload request and returns the command that starts the upload.
func (h *Handler) parseUpload(r *http.Request, q *rest.Query, digest string) (*command.StartUpload, error) {
	settings := h.Machine.Settings().EffectiveSettings()
	cmd := &command.StartUpload{
		Upload:     rand.Text(),
		Digest:     digest,
		Name:       q.NonEmptyString("name", maxNameBytes),
		Size:       r.ContentLength,
		Retention:  settings.ArtifactRetention,
		QuotaBytes: settings.ArtifactQuotaBytes,
	}

	if !utf8.ValidString(cmd.Name) || strings.ContainsFunc(cmd.Name, unicode.IsControl) {
		q.AddErrorf("invalid_value", "name", "must be printable UTF-8 text")
	}
	if text, ok := q.String("retention"); ok {
		setting, _ := model.FindSetting("artifact_retention")
		value, err := setting.Parse(text)
		if err != nil {
			q.AddErrorf("invalid_value", "retention", "%s", err)
		}
		cmd.Retention = job.Duration(value)
	}

	switch {
	case q.Err() != nil:
		return nil, q.Err()
	case cmd.Size < 0:
		return nil, rest.InvalidHeader("Content-Length", "is required for an artifact upload")
	case cmd.Size > settings.MaxArtifactBytes:
		setting, _ := model.FindSetting("artifact_max_size")
		return nil, job.Errorf(job.TooLarge, "artifact_too_large", "the artifact has %d bytes; the limit is %d bytes (%s)",
			cmd.Size, settings.MaxArtifactBytes, setting.Format(settings.MaxArtifactBytes)).
			WithHint(`serve the file over HTTP and add it to the inputs of an exec job as {"url":"…","sha256":"…"}, or raise the artifact_max_size setting`)
	}
	return cmd, nil
}

// storeContent commits the request body chunk by chunk. It commits the last chunk, which publishes
// the artifact, only if the content matches the digest.
func (h *Handler) storeContent(ctx context.Context, x *rest.Exchange, start *command.StartUpload) error {
	rc := http.NewResponseController(x.ResponseWriter)
	sum := sha256.New()
	for offset := int64(0); ; offset += model.ArtifactChunkBytes {
		data := make([]byte, min(model.ArtifactChunkBytes, start.Size-offset)) // the command keeps this buffer
		_ = rc.SetReadDeadline(time.Now().Add(chunkTimeout))
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if n, err := io.ReadFull(x.Request.Body, data); err != nil {
			if cause, ok := errors.AsType[*job.Error](context.Cause(ctx)); ok {
				return cause
			}
			return rest.BadRequest("incomplete_body", "the upload was interrupted after %d of %d bytes; nothing was stored",
				offset+int64(n), start.Size)
		}

		sum.Write(data)
		isLast := offset+int64(len(data)) == start.Size
		if isLast {
			x.BodyFullyRead = true
			_ = rc.SetReadDeadline(time.Time{})
			if got := api.FormatDigest(sum.Sum(nil)); got != start.Digest {
				return rest.BadRequest("checksum_mismatch", "the uploaded content has the digest %s, not %s; nothing was stored",
					got, start.Digest)
			}
		}

		chunk := &command.AppendUpload{Upload: start.Upload, Digest: start.Digest, Offset: offset, Data: data}
		if err := h.commitChunk(ctx, x, chunk); err != nil || isLast {
			return err
		}
	}
}

// commitChunk commits a chunk and then pauses in proportion to the time that the commit took. Most
// other writes therefore do not wait for a chunk, and uploads slow down when the cluster is busy.
// A short chunk is the last of its upload and needs no pause.
func (h *Handler) commitChunk(ctx context.Context, x *rest.Exchange, c *command.AppendUpload) error {
	if !chanutil.Acquire(ctx, h.chunkSlot) {
		return context.Cause(ctx)
	}
	defer func() { <-h.chunkSlot }()

	start := time.Now()
	_, err := h.propose(ctx, x, c)
	if err == nil && len(c.Data) == model.ArtifactChunkBytes {
		ctxutil.Sleep(ctx, min(chunkPauseFactor*time.Since(start), maxChunkPause))
	}
	return err
}

// propose commits a command that is safe to repeat. It retries after an unknown outcome, so that an
// upload continues after a leader change. It also retries if a chunk meets an overloaded cluster.
func (h *Handler) propose(ctx context.Context, x *rest.Exchange, c command.Command) (command.Result, error) {
	var unknownErr error // an unknown outcome stays unknown if a later try fails
	start := time.Now()
	for {
		result, err := h.ProposeItem(ctx, x, command.Item{Command: c})
		wasRejected := result.Err != nil && result.Index != 0 // by the state machine, so a retry would not help
		if err == nil || wasRejected {
			return result, err
		}

		kind := job.KindOf(err)
		if kind == job.Unknown {
			unknownErr = err
		}
		overloaded := kind == job.Overloaded && c.Kind() == command.KindAppendUpload && !errors.Is(err, command.ErrDiskFull)
		leaderChanged := errors.Is(err, job.ErrNotLeader) && x.Committed
		retry := kind == job.Unknown || overloaded || leaderChanged
		if !retry || time.Since(start) > backend.ProposeTimeout || !ctxutil.Sleep(ctx, retryDelay) {
			return command.Result{}, cmp.Or(unknownErr, err)
		}
	}
}
