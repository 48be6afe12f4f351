package artifactapi

import (
	"context"
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
)

// Handler serves /v1/artifacts.
type Handler struct {
	backend *backend.Backend
	machine *fsm.Machine
	// chunkSlot is a semaphore that lets this node's uploads commit one chunk at a time.
	chunkSlot chan struct{}
}

// New returns a Handler.
func New(b *backend.Backend, m *fsm.Machine) *Handler {
	return &Handler{backend: b, machine: m, chunkSlot: make(chan struct{}, 1)}
}

// artifactContentSchema documents the body of an upload.
type artifactContentSchema struct{}

// Schema implements huma.SchemaProvider.
func (artifactContentSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeString, Format: "binary", Description: "The content of the artifact."}
}

// Resource returns the routes and documentation for artifacts.
func (h *Handler) Resource() rest.Resource {
	const (
		path    = "/v1/artifacts/{digest}"
		example = "$ORRERY/v1/artifacts/sha256:2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"
	)
	artifact, content := reflect.TypeFor[api.Artifact](), map[string]string{rest.MediaBinary: "Raw bytes."}
	return rest.Resource{
		Tag: "artifacts", Doc: "Store files in the cluster. Each file is identified by the SHA-256 digest of its content.",
		Routes: []rest.Route{
			{
				Method: http.MethodGet, Path: "/v1/artifacts", OperationID: "listArtifacts", Tag: "artifacts", Permission: access.View,
				Summary:          "List artifacts",
				Params:           append(rest.PageParams(), backend.ConsistencyParams()...),
				SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "One page of artifacts, and the namespace's quota.", JSONBodyType: reflect.TypeFor[api.ArtifactList]()}},
				CurlExample:      `$ORRERY/v1/artifacts`,
				Handle:           h.list,
			},
			{
				Method: http.MethodPut, Path: path, OperationID: "uploadArtifact", Tag: "artifacts", Permission: access.Upload,
				Summary: "Upload an artifact",
				Description: "The body is the content, and its SHA-256 hash must match the digest. The Content-Length header is required. " +
					"A failed upload stores nothing, and the request is safe to repeat. " +
					"Send Expect: 100-continue to skip the transfer if the artifact already exists or is rejected.",
				Params: []rest.Param{
					{Name: "name", Kind: "string", Doc: "A label of up to 255 bytes, usually the file name."},
					{Name: "retention", Kind: "duration", Doc: "How long to keep the artifact. The default is the artifact_retention setting."},
				},
				RequestBodyType: reflect.TypeFor[artifactContentSchema](), RequestMediaTypes: []string{rest.MediaBinary},
				SuccessResponses: []rest.ResponseSpec{
					{Status: http.StatusCreated, Doc: "The artifact was stored.", JSONBodyType: artifact},
					{Status: http.StatusOK, Doc: "The artifact already existed, and its retention was renewed.", JSONBodyType: artifact},
				},
				ErrorStatuses: []int{http.StatusConflict, http.StatusRequestEntityTooLarge},
				CurlExample:   "-X PUT " + example + " -H 'Content-Type: application/octet-stream' --data-binary hello",
				Handle:        rest.WithPathParam(pathDigest, h.upload),
			},
			{
				Method: http.MethodGet, Path: path, OperationID: "getArtifact", Tag: "artifacts", Permission: access.Download,
				Summary:          "Get an artifact's metadata",
				Params:           backend.ConsistencyParams(),
				SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The artifact.", JSONBodyType: artifact}},
				CurlExample:      example,
				Handle:           rest.WithPathParam(pathDigest, h.get),
			},
			{
				Method: http.MethodGet, Path: path + "/content", OperationID: "downloadArtifact", Tag: "artifacts", Permission: access.Download,
				Summary:     "Download an artifact",
				Description: "Send a Range header to get part of the content or to resume a download.",
				Params: append([]rest.Param{
					{Name: "Range", In: "header", Kind: "string", Doc: "The byte range to return.", Example: "bytes=1024-"},
					rest.IfNoneMatchParam(),
				}, backend.ConsistencyParams()...),
				SuccessResponses: []rest.ResponseSpec{
					{Status: http.StatusOK, Doc: "The complete content.", DocsByMediaType: content},
					{Status: http.StatusPartialContent, Doc: "The requested range.", DocsByMediaType: content},
					rest.NotModifiedResponse(),
				},
				ErrorStatuses: []int{http.StatusRequestedRangeNotSatisfiable},
				CurlExample:   example + "/content",
				Handle:        rest.WithPathParam(pathDigest, h.download),
			},
			{
				Method: http.MethodDelete, Path: path, OperationID: "deleteArtifact", Tag: "artifacts", Permission: access.Operate,
				Summary:          "Delete an artifact",
				Description:      "Deletes the artifact immediately, even if a job or run refers to it.",
				Params:           []rest.Param{rest.RequestIDParam()},
				SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The artifact was deleted."}},
				CurlExample:      "-X DELETE " + example,
				Handle:           rest.WithPathParam(pathDigest, h.delete),
			},
		},
	}
}

func pathDigest(r *http.Request) (string, error) {
	digest := r.PathValue("digest")
	if !api.IsDigest(digest) {
		return "", rest.BadRequest("invalid_digest", "%q is not a digest; use sha256: followed by 64 lowercase hexadecimal digits", textutil.Excerpt(digest))
	}
	return digest, nil
}

func artifactView(a *model.Artifact) api.Artifact {
	return api.Artifact{Digest: a.Digest, Size: a.Size, Name: a.Name, CreatedAt: a.CreatedAt, CreatedBy: a.CreatedBy, ExpiresAt: a.ExpiresAt}
}

// find returns an artifact. If this node does not have it, find catches up with the leader and
// checks again, because the artifact may have just been uploaded through another node.
func (h *Handler) find(ctx context.Context, response *rest.Response, digest string) (*model.Artifact, error) {
	a, err := h.machine.Query().Artifact(ctx, response.Namespace, digest)
	if job.KindOf(err) != job.NotFound {
		return a, err
	}
	if err := h.backend.CatchUpOnce(ctx, response); err != nil {
		return nil, err
	}
	return h.machine.Query().Artifact(ctx, response.Namespace, digest)
}

func (h *Handler) writeArtifact(response *rest.Response, r *http.Request, status int, digest string) error {
	a, err := h.find(r.Context(), response, digest)
	if err != nil {
		return err
	}
	return response.WriteJSON(status, artifactView(a))
}

func (h *Handler) get(response *rest.Response, r *http.Request, q *rest.Query, digest string) error {
	if err := h.backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	return h.writeArtifact(response, r, http.StatusOK, digest)
}

func (h *Handler) list(response *rest.Response, r *http.Request, q *rest.Query) error {
	scope := q.CursorScope("artifacts")
	limit, after := int(q.Integer("limit", 50, 1, rest.MaxPageItems)), q.ParseNameCursor(scope)
	if err := h.backend.PrepareJSONReadWithFlush(response, r, q); err != nil {
		return err
	}
	rows, err := h.machine.Query().Artifacts(r.Context(), response.Namespace, after, limit+1)
	if err != nil {
		return err
	}
	list := api.ArtifactList{
		Artifacts: []api.Artifact{}, UsedBytes: h.machine.Query().ArtifactUsage(response.Namespace).Bytes,
		QuotaBytes: h.machine.Settings().EffectiveSettings().ArtifactQuotaBytes,
	}
	if len(rows) > limit {
		rows = rows[:limit]
		list.NextCursor = response.LinkNextNamePage(r, rows[limit-1].Digest, scope)
	}
	for _, a := range rows {
		list.Artifacts = append(list.Artifacts, artifactView(a))
	}
	return response.WriteJSON(http.StatusOK, &list)
}

func (h *Handler) delete(response *rest.Response, r *http.Request, _ *rest.Query, digest string) error {
	return h.backend.ProposeAndWriteNoContent(response, r, &command.DeleteArtifact{Name: digest})
}
