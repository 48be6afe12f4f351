package limitapi

import (
	"cmp"
	"encoding/json"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

// limitPatchSchema documents the body of PATCH /v1/limits/{key}.
type limitPatchSchema struct{}

// Schema implements huma.SchemaProvider.
func (limitPatchSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{
		Type:        huma.TypeObject,
		Description: "A JSON merge patch (RFC 7396) with the same fields as the request body of PUT /v1/limits/{key}.",
		Examples:    []any{map[string]any{"weight": 3, "rate": nil}},
	}
}

// maxPatchAttempts limits how many times a patch is tried when concurrent updates keep changing the
// limit.
const maxPatchAttempts = 5

func (h *Handler) patchLimit(response *rest.Response, r *http.Request, _ *rest.Query) error {
	if _, err := rest.CheckContentType(r, rest.MediaMergePatch, rest.MediaJSON); err != nil {
		return err
	}
	key, err := pathLimitKey(r)
	if err != nil {
		return err
	}
	rev, err := parseLimitIfMatch(r)
	if err != nil {
		return err
	}
	b, err := response.ReadBody(r, rest.MaxSmallBodyBytes)
	if err != nil {
		return err
	}
	defer rest.PutBuffer(b)
	if e := rest.CheckJSON("the body", b.Bytes()); e != nil {
		return e
	}
	for attempt := uint32(0); ; attempt++ { // the attempt number serves as the request's part number
		if err := h.Backend.CatchUpWithLeader(r.Context()); err != nil {
			return err
		}
		c, err := h.commandFromLimitPatch(response.NamespacedKey(key), key, b.Bytes())
		if err == nil {
			c.ExpectedRev, err = cmp.Or(rev, c.ExpectedRev), validateLimit(&c.Limit)
		}
		res, err := h.Backend.ProposeChecked(response, r, attempt, c, err)
		if err == nil {
			return h.writeSavedLimit(r.Context(), response, key, &res)
		}
		if !rest.IsRevisionConflict(err) || rev != 0 || attempt == maxPatchAttempts-1 {
			return preconditionError(err, rev)
		}
	}
}

// commandFromLimitPatch merges patch into the stored limit and returns a command that saves the
// result. The command carries the stored limit's revision, so it fails if the limit changes in the
// meantime.
func (h *Handler) commandFromLimitPatch(id model.Key, key string, patch []byte) (*command.SetLimit, error) {
	var d rest.Decoder
	d.ForEachFieldIndex(rest.FieldPath{}, patch, limitFields(new(model.Limit)).Names(), func(int, []byte) {}) // check for unknown fields now, because the merge would drop an unknown field whose value is null
	if err := d.Err(); err != nil {
		return nil, err
	}
	c, current := &command.SetLimit{Limit: model.Limit{Key: key}}, []byte("{}")
	if l, ok := h.Machine.Limit(id); ok {
		var err error
		if current, err = json.Marshal(api.LimitRequest{Description: l.Description, Concurrency: l.Concurrency, Rate: l.Rate, Weight: l.Weight}); err != nil {
			return nil, err
		}
		c.ExpectedRev = l.Rev
	}
	d.Object(rest.FieldPath{}, job.JSON(current).MergePatch(patch), limitFields(&c.Limit))
	return c, d.Err()
}
