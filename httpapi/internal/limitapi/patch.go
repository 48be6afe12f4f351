package limitapi

import (
	"cmp"
	"encoding/json"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *Handler) patchLimit(x *rest.Exchange, body rest.Body[api.LimitRequest]) (*api.Limit, error) {
	// Check for unknown fields now, because the merge would drop one whose value is null.
	var d rest.Decoder
	d.ForEachFieldIndex(rest.FieldPath{}, body.RawJSON, limitFields(new(model.Limit)).Names(), func(int, []byte) {})
	if err := d.Err(); err != nil {
		return nil, err
	}

	err := h.Update(x, func() (command.Command, error) {
		limit, ok := h.Machine.Limit(x.Key())
		if !ok {
			limit = new(model.Limit)
		}
		current, err := json.Marshal(api.LimitRequest{
			Description: limit.Description,
			Concurrency: limit.Concurrency,
			Rate:        limit.Rate,
			Weight:      limit.Weight,
		})
		if err != nil {
			return nil, err
		}

		merged := job.JSON(current).MergePatch(job.JSON(body.RawJSON))
		precondition := x.Precondition
		precondition.ExpectedRev = cmp.Or(precondition.ExpectedRev, limit.Rev)
		return decodeLimit(x.Name, precondition, rest.RawJSON(merged))
	})
	if err != nil {
		return nil, err
	}
	return h.getLimit(x)
}
