package artifactapi

import (
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// Handler serves /v1/artifacts.
type Handler struct {
	*backend.Backend
	// chunkSlot is a semaphore that lets this node's uploads commit one chunk at a time.
	chunkSlot chan struct{}
}

// New returns a Handler.
func New(b *backend.Backend) *Handler {
	return &Handler{Backend: b, chunkSlot: make(chan struct{}, 1)}
}

// artifactContentSchema documents the body of an upload.
type artifactContentSchema struct{}

// Schema implements huma.SchemaProvider.
func (artifactContentSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeString, Format: "binary", Description: "The content of the artifact."}
}

// Resource returns the routes and documentation for artifacts.
func (h *Handler) Resource() rest.Resource {
	const example = "$ORRERY/v1/artifacts/sha256:2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"
	content := map[string]string{rest.MediaBinary: "Raw bytes."}
	return rest.Resource{
		Tag: "artifacts",
		Doc: "Store files in the cluster. Each file is identified by the SHA-256 digest of its content.",
		Routes: []rest.Route{
			{
				Pattern:     "GET /v1/artifacts",
				OperationID: "listArtifacts",
				Permission:  access.View,
				Summary:     "List artifacts",
				Paged:       true,
				Returns:     "One page of artifacts, and the namespace's quota.",
				CurlExample: `$ORRERY/v1/artifacts`,
				Handler:     rest.Out(h.list),
			},
			{
				Pattern:     "PUT /v1/artifacts/{digest}",
				OperationID: "uploadArtifact",
				Permission:  access.Upload,
				Summary:     "Upload an artifact",
				Description: "The body is the content, and its SHA-256 hash must match the digest. The Content-Length header is required. " +
					"A failed upload stores nothing, and the request is safe to repeat. " +
					"Send Expect: 100-continue to skip the transfer if the artifact already exists or is rejected.",
				Params: []rest.Param{
					{Name: "name", Doc: "A label of up to 255 bytes, usually the file name."},
					{
						Name: "retention",
						Kind: "duration",
						Doc:  "How long to keep the artifact. The default is the artifact_retention setting.",
					},
				},
				RequestBodyType:   reflect.TypeFor[artifactContentSchema](),
				NoRequestID:       true,
				RequestMediaTypes: []string{rest.MediaBinary},
				Returns:           "The artifact already existed, and its retention was renewed.",
				Created:           "The artifact was stored.",
				CurlExample:       "-X PUT " + example + " -H 'Content-Type: application/octet-stream' --data-binary hello",
				Handler:           rest.Out(h.upload),
			},
			{
				Pattern:     "GET /v1/artifacts/{digest}",
				OperationID: "getArtifact",
				Permission:  access.Download,
				Summary:     "Get an artifact's metadata",
				Returns:     "The artifact.",
				CurlExample: example,
				Handler:     rest.Out(h.get),
			},
			{
				Pattern:     "GET /v1/artifacts/{digest}/content",
				OperationID: "downloadArtifact",
				Permission:  access.Download,
				Summary:     "Download an artifact",
				Description: "Send a Range header to get part of the content or to resume a download.",
				Params: []rest.Param{{
					Name:    "Range",
					In:      "header",
					Doc:     "The byte range to return.",
					Example: "bytes=1024-",
				}},
				Cacheable: true,
				SuccessResponses: []rest.ResponseSpec{
					{Status: http.StatusOK, Doc: "The complete content.", DocsByMediaType: content},
					{Status: http.StatusPartialContent, Doc: "The requested range.", DocsByMediaType: content},
				},
				ErrorStatuses: []int{http.StatusPreconditionFailed, http.StatusRequestedRangeNotSatisfiable},
				CurlExample:   example + "/content",
				Handler:       rest.Raw(h.download),
			},
			{
				Pattern:     "DELETE /v1/artifacts/{digest}",
				OperationID: "deleteArtifact",
				Permission:  access.Operate,
				Summary:     "Delete an artifact",
				Description: "Deletes the artifact immediately, even if a job or run refers to it.",
				Returns:     "The artifact was deleted.",
				CurlExample: "-X DELETE " + example,
				Handler:     rest.Do(h.delete),
			},
		},
	}
}

func artifactView(a *model.Artifact) api.Artifact {
	return api.Artifact{
		Digest:    a.Digest,
		Size:      a.Size,
		Name:      a.Name,
		CreatedAt: a.CreatedAt,
		CreatedBy: a.CreatedBy,
		ExpiresAt: a.ExpiresAt,
	}
}

func (h *Handler) get(x *rest.Exchange) (*api.Artifact, error) {
	a, err := h.Machine.Query().Artifact(x.Context(), x.Namespace, x.Name)
	if err != nil {
		return nil, err
	}
	return new(artifactView(a)), nil
}

func (h *Handler) list(x *rest.Exchange) (*api.ArtifactList, error) {
	page := x.Query.ParsePage("artifacts")
	if err := h.FlushForRead(x); err != nil {
		return nil, err
	}
	rows, err := h.Machine.Query().Artifacts(x.Context(), x.Namespace, page.After, page.Limit+1)
	if err != nil {
		return nil, err
	}

	list := api.ArtifactList{
		UsedBytes:  h.Machine.Query().ArtifactUsage(x.Namespace).Bytes,
		QuotaBytes: h.Machine.Settings().EffectiveSettings().ArtifactQuotaBytes,
	}
	digestOf := func(a *model.Artifact) (string, bool) { return a.Digest, true }
	list.Artifacts, list.NextCursor = rest.List(x, "artifacts", rows, digestOf, artifactView)
	return &list, nil
}

func (h *Handler) delete(x *rest.Exchange) error {
	return h.Commit(x, &command.DeleteArtifact{Name: x.Name}, nil)
}
