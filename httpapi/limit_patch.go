package httpapi

import (
	"cmp"
	"encoding/json"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// limitPatch is what the OpenAPI document says of the body of PATCH.
type limitPatch struct{}

// Schema implements huma.SchemaProvider.
func (limitPatch) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{
		Type:        huma.TypeObject,
		Description: "A JSON merge patch on the body of PUT.",
		Examples:    []any{map[string]any{"weight": 3, "rate": nil}},
	}
}

// patchTries is how often a patch is made anew when somebody else was faster.
const patchTries = 5

func (a *API) patchLimit(w *response, r *http.Request, _ *query) error {
	if _, err := contentType(r, typeMergePatch, typeJSON); err != nil {
		return err
	}
	key, err := pathLimit(r)
	if err != nil {
		return err
	}
	rev, err := limitMatch(r)
	if err != nil {
		return err
	}
	b, err := a.read(w, r, maxSmall)
	if err != nil {
		return err
	}
	defer a.buffers.put(b)
	if f := checkJSON("the body", b.Bytes()); f != nil {
		return f
	}
	for try := 1; ; try++ {
		if err := a.caughtUp(r.Context()); err != nil {
			return err
		}
		c, err := a.patchedLimit(w.key(key), key, b.Bytes())
		if err != nil {
			return err
		}
		c.Rev = cmp.Or(rev, c.Rev)
		if err := a.setLimit(w, r, c, rev); !isConflict(err) || rev != 0 || try == patchTries {
			return err
		}
	}
}

// patchedLimit makes the command for what a limit becomes by a patch, in its revision.
func (a *API) patchedLimit(id job.Key, key string, patch []byte) (*command.SetLimit, error) {
	var d decoder
	d.object(path{}, patch, limitNames, func(int, []byte) {}) // a null for what is no field would go unnoticed
	if err := d.err(); err != nil {
		return nil, err
	}
	c, said := &command.SetLimit{Limit: job.Limit{Key: key}}, []byte("{}")
	if l, ok := a.machine.Limit(id); ok {
		var err error
		if said, err = json.Marshal(limitBody{l.Description, l.Concurrency, l.Rate, l.Weight}); err != nil {
			return nil, err
		}
		c.Rev = l.Rev
	}
	d.object(path{}, job.JSON(said).MergePatch(patch), limitNames, func(n int, value []byte) {
		decodeLimit(&d, path{"", limitNames[n]}, limitNames[n], value, &c.Limit)
	})
	return c, d.err()
}
