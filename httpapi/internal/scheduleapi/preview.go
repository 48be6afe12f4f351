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
	rule, err := cronRule(preview)
	if err != nil {
		return err
	}
	after := now
	if p.from != 0 {
		after = p.from - 1 // a tick at this very time counts
	}
	ans := api.SchedulePreview{Summary: rule.Describe(), Plain: rule.Expressions(), Warnings: h.scheduleWarnings(rule, preview, now)}
	if ans.Warnings == nil {
		ans.Warnings = []string{}
	}
	if ans.Next, err = nextTicks(rule, preview.Key(), p.spec, after.Time(), p.n, maxPlannedSearch); err != nil {
		return err
	}
	return w.WriteJSON(http.StatusOK, &ans)
}

// previewRequest is a decoded body.
type previewRequest struct {
	spec *job.ScheduleSpec
	name string
	n    int
	from job.Time
}

func decodePreview(raw []byte) (*previewRequest, error) {
	p := &previewRequest{n: 10}
	var err error
	p.spec, err = decodeScheduleWith(raw, previewFields(), func(d *rest.Decoder, at rest.FieldPath, value []byte) {
		switch at.Name {
		case "name":
			p.name = d.String(at, value)
			if detail := job.ValidateName(p.name); detail != "" && value[0] == '"' {
				d.Fail("invalid_value", at, "%s", detail)
			}
		case "n":
			p.n = int(d.Integer(at, value, 1, maxNextTicks))
		case "from":
			p.from = d.Timestamp(at, value)
		}
	})
	return p, err
}
