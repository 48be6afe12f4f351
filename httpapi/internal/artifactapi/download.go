package artifactapi

import (
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *Handler) download(response *rest.Response, r *http.Request, q *rest.Query, digest string) error {
	if err := h.backend.EnsureReadConsistency(r.Context(), response, q); err != nil {
		return err
	}
	a, err := h.find(r.Context(), response, digest)
	if err != nil {
		return err
	}
	response.Memory.Release()
	if !response.Memory.Grow(memory.Low, transferMemoryBytes) {
		return rest.ErrTooManyStreams
	}
	ctx, stop, err := response.RegisterLongRequest(r.Context())
	if err != nil {
		return err
	}
	defer stop()
	rc := http.NewResponseController(response.ResponseWriter)
	_ = rc.SetReadDeadline(time.Time{}) // a download may take longer than the server's read timeout
	defer func() { _ = rc.SetWriteDeadline(time.Time{}) }()
	defer context.AfterFunc(ctx, func() { _ = rc.SetWriteDeadline(time.Now()) })()

	response.Header().Set("Content-Type", rest.MediaBinary)
	response.Header().Set("ETag", `"`+digest+`"`)
	if strings.Contains(r.Header.Get("Range"), ",") {
		r.Header.Del("Range") // each of many small ranges could load a whole chunk
	}
	// If a chunk cannot be read, the response ends before its Content-Length. The client therefore
	// detects the failure.
	content := &chunkReader{ctx: ctx, reader: h.machine.Query(), artifact: a, controller: rc}
	return response.ServeContent(r, io.NewSectionReader(content, 0, a.Size), "artifact "+digest, a.Size)
}

// chunkReader reads an artifact and holds one chunk in memory. It extends the response's write
// deadline for each chunk. It is not safe for concurrent use.
type chunkReader struct {
	ctx        context.Context //nolint:containedctx // ReadAt has no context parameter
	reader     *query.Reader
	artifact   *model.Artifact
	controller *http.ResponseController
	seq        int64
	chunk      []byte
}

// ReadAt implements io.ReaderAt for ranges within the artifact.
func (c *chunkReader) ReadAt(p []byte, offset int64) (n int, err error) {
	for n < len(p) {
		at := offset + int64(n)
		if seq := at / model.ArtifactChunkBytes; c.chunk == nil || seq != c.seq {
			_ = c.controller.SetWriteDeadline(time.Now().Add(chunkTimeout))
			if err := c.ctx.Err(); err != nil {
				return n, err
			}
			if c.chunk, err = c.reader.ArtifactChunk(c.ctx, c.artifact, seq); err != nil {
				return n, err
			}
			c.seq = seq
		}
		n += copy(p[n:], c.chunk[at%model.ArtifactChunkBytes:])
	}
	return n, nil
}
