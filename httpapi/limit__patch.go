package httpapi

import (
	"cmp"
	"encoding/json"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// limitPatchSchema is what the OpenAPI document says of the body of PATCH.
type limitPatchSchema struct{}

// Schema implements huma.SchemaProvider.
func (limitPatchSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{
		Type:        huma.TypeObject,
		Description: "A JSON merge patch on the body of PUT.",
		Examples:    []any{map[string]any{"weight": 3, "rate": nil}},
	}
}

// maxPatchAttempts is how often a patch is made anew when somebody else was faster.
const maxPatchAttempts = 5

func (h *limitHandler) patchLimit(w *response, r *http.Request, _ *query) error {
	if _, err := checkContentType(r, mediaMergePatch, mediaJSON); err != nil {
		return err
	}
	key, err := pathLimitKey(r)
	if err != nil {
		return err
	}
	rev, err := limitIfMatch(r)
	if err != nil {
		return err
	}
	b, err := w.readBody(r, maxSmallBody)
	if err != nil {
		return err
	}
	defer putBuffer(b)
	if f := checkJSON("the body", b.Bytes()); f != nil {
		return f
	}
	for try := 1; ; try++ {
		if err := h.backend.catchUp(r.Context()); err != nil {
			return err
		}
		c, err := h.applyLimitPatch(w.namespacedKey(key), key, b.Bytes())
		if err != nil {
			return err
		}
		c.Rev = cmp.Or(rev, c.Rev)
		if err := h.setLimit(w, r, c, rev); !isRevisionConflict(err) || rev != 0 || try == maxPatchAttempts {
			return err
		}
	}
}

// applyLimitPatch makes the command for what a limit becomes by a patch, in its revision.
func (h *limitHandler) applyLimitPatch(id job.Key, key string, patch []byte) (*command.SetLimit, error) {
	var d decoder
	d.object(fieldPath{}, patch, limitFields, func(int, []byte) {}) // a null for what is no field would go unnoticed
	if err := d.err(); err != nil {
		return nil, err
	}
	c, said := &command.SetLimit{Limit: job.Limit{Key: key}}, []byte("{}")
	if l, ok := h.machine.Limit(id); ok {
		var err error
		if said, err = json.Marshal(api.LimitRequest{l.Description, l.Concurrency, l.Rate, l.Weight}); err != nil {
			return nil, err
		}
		c.Rev = l.Rev
	}
	d.object(fieldPath{}, job.JSON(said).MergePatch(patch), limitFields, func(n int, value []byte) {
		decodeLimitField(&d, fieldAt("", limitFields[n]), limitFields[n], value, &c.Limit)
	})
	return c, d.err()
}
