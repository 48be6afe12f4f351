package scheduleapi

import (
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// previewOnlyFields are those of a preview that a schedule has not.
func previewOnlyFields() []string { return []string{"name", "n", "from"} }

func (h *Handler) previewSchedule(response *rest.Response, r *http.Request, _ *rest.Query) error {
	b, err := response.ReadJSONBody(r, rest.MaxSubmissionBodyBytes, rest.MediaJSON)
	if err != nil {
		return err
	}
	defer rest.PutBuffer(b)
	p, err := decodePreviewRequest(b.Bytes())
	if err != nil {
		return err
	}
	if _, err := h.admitScheduleTarget(r.Context(), response, p.spec); err != nil {
		return err
	}
	now := job.TimeOf(time.Now())
	anchor := now - now%job.Time(job.Second)
	if row, err := h.Machine.Schedule(response.NamespacedKey(p.scheduleName)); err == nil {
		anchor = row.IntervalAnchor // what PUT would keep
	}
	preview := &job.Schedule{Namespace: response.Namespace, Name: p.scheduleName, IntervalAnchor: anchor, ScheduleSpec: *p.spec}
	rule, err := compileCronRule(preview)
	if err != nil {
		return err
	}
	after := now
	if p.from != 0 {
		after = p.from - 1 // a tick at this very time counts
	}
	resp := api.SchedulePreview{Summary: rule.Describe(), ExpandedExpressions: rule.Expressions(), Warnings: h.scheduleWarnings(rule, preview, now)}
	if resp.Warnings == nil {
		resp.Warnings = []string{}
	}
	if resp.Next, err = nextTicks(rule, preview.Key(), p.spec, after.Time(), p.tickCount, nextTicksSearchTimeout); err != nil {
		return err
	}
	return response.WriteJSON(http.StatusOK, &resp)
}

// previewRequest is a decoded body.
type previewRequest struct {
	spec         *job.ScheduleSpec
	scheduleName string
	tickCount    int
	from         job.Time
}

func decodePreviewRequest(raw []byte) (*previewRequest, error) {
	p := &previewRequest{tickCount: 10}
	var err error
	p.spec, err = decodeScheduleWithExtraFields(raw, previewOnlyFields(), func(d *rest.Decoder, at rest.FieldPath, value []byte) {
		switch at.Name {
		case "name":
			p.scheduleName = d.String(at, value)
			if detail := job.ValidateName(p.scheduleName); detail != "" && value[0] == '"' {
				d.AddErrorf("invalid_value", at, "%s", detail)
			}
		case "n":
			p.tickCount = int(d.Integer(at, value, 1, maxNextTicks))
		case "from":
			p.from = d.Timestamp(at, value)
		}
	})
	return p, err
}
