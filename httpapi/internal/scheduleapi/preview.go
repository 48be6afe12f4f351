package scheduleapi

import (
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// previewFields are those of a preview that a schedule has not.
func previewFields() []string { return []string{"name", "n", "from"} }

func (h *Handler) previewSchedule(w *rest.Response, r *http.Request, _ *rest.Query) error {
	b, err := w.ReadJSON(r, rest.MaxSubmissionBody, rest.MediaJSON)
	if err != nil {
		return err
	}
	defer rest.PutBuffer(b)
	p, err := decodePreview(b.Bytes())
	if err != nil {
		return err
	}
	if _, err := h.admitSchedule(r.Context(), w, p.spec); err != nil {
		return err
	}
	now := job.TimeOf(time.Now())
	anchor := now - now%job.Time(job.Second)
	if row, err := h.Machine.Schedule(w.NamespacedKey(p.name)); err == nil {
		anchor = row.IntervalAnchor // what PUT would keep
	}
	preview := &job.Schedule{Namespace: w.Namespace, Name: p.name, IntervalAnchor: anchor, ScheduleSpec: *p.spec}
	rule, err := compileCronRule(preview)
	if err != nil {
		return err
	}
	after := now
	if p.from != 0 {
		after = p.from - 1 // a tick at this very time counts
	}
	resp := api.SchedulePreview{Summary: rule.Describe(), Plain: rule.Expressions(), Warnings: h.scheduleWarnings(rule, preview, now)}
	if resp.Warnings == nil {
		resp.Warnings = []string{}
	}
	if resp.Next, err = nextTicks(rule, preview.Key(), p.spec, after.Time(), p.count, nextTicksSearchTimeout); err != nil {
		return err
	}
	return w.WriteJSON(http.StatusOK, &resp)
}

// previewRequest is a decoded body.
type previewRequest struct {
	spec  *job.ScheduleSpec
	name  string
	count int
	from  job.Time
}

func decodePreview(raw []byte) (*previewRequest, error) {
	p := &previewRequest{count: 10}
	var err error
	p.spec, err = decodeScheduleWithExtraFields(raw, previewFields(), func(d *rest.Decoder, at rest.FieldPath, value []byte) {
		switch at.Name {
		case "name":
			p.name = d.String(at, value)
			if detail := job.ValidateName(p.name); detail != "" && value[0] == '"' {
				d.Fail("invalid_value", at, "%s", detail)
			}
		case "n":
			p.count = int(d.Integer(at, value, 1, maxNextTicks))
		case "from":
			p.from = d.Timestamp(at, value)
		}
	})
	return p, err
}
