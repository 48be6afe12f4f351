package artifactapi

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/memory"
)

func (h *Handler) download(x *rest.Exchange) error {
	artifact, err := h.Machine.Query().Artifact(x.Context(), x.Namespace, x.Name)
	if err != nil {
		return err
	}

	if !x.Memory.Grow(memory.Transfer, transferMemoryBytes) {
		return rest.ErrTooManyStreams
	}
	ctx, stop, err := x.RegisterLongRequest()
	if err != nil {
		return err
	}
	defer stop()

	rc := http.NewResponseController(x.ResponseWriter)
	_ = rc.SetReadDeadline(time.Time{}) // a download may take longer than the server's read timeout
	defer func() { _ = rc.SetWriteDeadline(time.Time{}) }()
	stopInterrupt := context.AfterFunc(ctx, func() { _ = rc.SetWriteDeadline(time.Now()) })
	defer stopInterrupt()

	x.Header().Set("Content-Type", rest.MediaBinary)
	x.Header().Set("ETag", `"`+x.Name+`"`)
	// If a chunk cannot be read, the response ends before its Content-Length. The client therefore
	// detects the failure.
	content := &chunkReader{ctx: ctx, reader: h.Machine.Query(), artifact: artifact, controller: rc}
	return x.ServeContent(io.NewSectionReader(content, 0, artifact.Size), "artifact "+x.Name, artifact.Size)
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
		position := offset + int64(n)
		if seq := position / model.ArtifactChunkBytes; c.chunk == nil || seq != c.seq {
			_ = c.controller.SetWriteDeadline(time.Now().Add(chunkTimeout))
			if err := c.ctx.Err(); err != nil {
				return n, err
			}
			c.chunk, err = c.reader.ArtifactChunk(c.ctx, c.artifact, seq)
			if err != nil {
				return n, err
			}
			c.seq = seq
		}
		n += copy(p[n:], c.chunk[position%model.ArtifactChunkBytes:])
	}
	return n, nil
}
