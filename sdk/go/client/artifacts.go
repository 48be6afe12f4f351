package client

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/download"
)

const (
	// uploadTimeout limits a whole upload. uploadStallTimeout limits how long it may send no data,
	// or wait for the response.
	uploadTimeout      = 24 * time.Hour
	uploadStallTimeout = 2 * time.Minute
	// minExpectContinueBytes is the size from which an upload waits for the node to accept it.
	minExpectContinueBytes = 64 << 10
)

// UploadOptions holds the options for [ArtifactsService.Upload]. The zero value is valid.
type UploadOptions struct {
	// Name is a label of up to 255 bytes, usually the file name.
	Name string
	// Retention is how long the cluster keeps the artifact. The minimum is one minute. The default
	// is the artifact_retention setting.
	Retention time.Duration
	// Progress, if not nil, is called as the content is sent.
	Progress ProgressFunc
}

// Upload stores the first size bytes of content in the cluster. It reads the content once to
// compute the digest, and again to send it. If the artifact already exists, Upload only
// renews its retention. If a node fails, the upload starts again on the next node.
//
// The error codes include "artifact_too_large" and "artifact_quota_exceeded". The code is
// "checksum_mismatch" if the content changed during the call.
func (s *ArtifactsService) Upload(ctx context.Context, content io.ReaderAt, size int64, opts UploadOptions) (*api.Artifact, error) {
	sum := sha256.New()
	if _, err := io.CopyN(sum, io.NewSectionReader(content, 0, size), size); err != nil {
		return nil, fmt.Errorf("read the artifact: %w", err)
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stallTimer := time.AfterFunc(uploadStallTimeout, func() {
		cancel(&Error{
			Code:   CodeNoResponse,
			Detail: fmt.Sprintf("the upload made no progress for %s", uploadStallTimeout),
			Hint:   "upload the file again",
			cause:  errRequestTimeout,
		})
	})
	defer stallTimer.Stop()

	onProgress := func(done, total int64) {
		stallTimer.Reset(uploadStallTimeout)
		if opts.Progress != nil {
			opts.Progress(done, total)
		}
	}

	r := request{
		method:       http.MethodPut,
		path:         artifactPath(api.FormatDigest(sum.Sum(nil))),
		idempotent:   true,
		longPollWait: uploadTimeout,
		query:        params{"name": opts.Name}.encode(),
		header:       http.Header{"Content-Type": {"application/octet-stream"}},
		bodySize:     size,
		openBody: func() io.Reader {
			if size == 0 {
				return http.NoBody
			}
			return &progressReader{r: io.NewSectionReader(content, 0, size), totalBytes: size, onProgress: onProgress}
		},
	}.keptAlive()

	if size >= minExpectContinueBytes {
		r.header.Set("Expect", "100-continue")
	}
	if opts.Retention != 0 {
		r.query.Set("retention", job.Duration(opts.Retention.Milliseconds()).String())
	}
	return fetch[api.Artifact](ctx, s.client, r)
}

// Download writes an artifact to the file at path, with mode 0600. progress may be nil.
//
// The data goes to path + ".partial" first. That file replaces path only after its digest has been
// verified. An interrupted transfer is resumed, on another node if necessary. If Download
// fails anyway, it keeps the partial file, and the next call resumes from it. Do not download to
// the same path concurrently.
//
// If the artifact does not exist, the error's code is "artifact_not_found".
func (s *ArtifactsService) Download(ctx context.Context, digest, path string, progress ProgressFunc) error {
	return download.ToPath(ctx, path, download.Source{
		Digest:   digest,
		Progress: progress,
		Get: func(ctx context.Context, header http.Header) (*http.Response, error) {
			resp, err := s.client.openStream(ctx, request{
				method: http.MethodGet,
				path:   artifactPath(digest) + "/content",
				header: header,
			})
			if e, ok := errors.AsType[*Error](err); ok && e.Status == http.StatusRequestedRangeNotSatisfiable {
				return nil, download.ErrRangeNotSatisfiable
			}
			return resp, err
		},
		Retryable: func(err error) bool {
			e, ok := errors.AsType[*Error](err)
			return ok && e.isFailureOfAddr() && e.Code != CodeUntrusted
		},
	})
}

// Get returns an artifact's metadata. If the artifact does not exist, the error's code is
// "artifact_not_found".
func (s *ArtifactsService) Get(ctx context.Context, digest string) (*api.Artifact, error) {
	return fetch[api.Artifact](ctx, s.client, get(artifactPath(digest), nil))
}

// List returns the namespace's artifacts, ordered by digest. It yields at most limit
// artifacts, or all of them if limit is zero.
func (s *ArtifactsService) List(ctx context.Context, limit int) iter.Seq2[api.Artifact, error] {
	r := get("/v1/artifacts", nil)
	return paginate(ctx, s.client, r, limit, defaultPageSize, func(l *api.ArtifactList) ([]api.Artifact, string) {
		return l.Artifacts, l.NextCursor
	})
}

// Delete deletes an artifact immediately, even if a job or run refers to it.
func (s *ArtifactsService) Delete(ctx context.Context, digest string) error {
	return s.client.do(ctx, del(artifactPath(digest)), nil)
}

func artifactPath(digest string) string { return "/v1/artifacts/" + url.PathEscape(digest) }
