package httpapi

import (
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// previewFields are those of a preview that a schedule has not.
func previewFields() []string { return []string{"name", "n", "from"} }

func (h *scheduleHandler) previewSchedule(w *response, r *http.Request, _ *query) error {
	b, err := w.readJSON(r, maxSubmissionBody, mediaJSON)
	if err != nil {
		return err
	}
	defer putBuffer(b)
	p, err := decodePreview(b.Bytes())
	if err != nil {
		return err
	}
	if _, err := h.admitSchedule(r.Context(), w, p.spec); err != nil {
		return err
	}
	now := job.TimeOf(time.Now())
	anchor := now - now%job.Time(job.Second)
	if row, err := h.machine.Schedule(w.namespacedKey(p.name)); err == nil {
		anchor = row.IntervalAnchor // what PUT would keep
	}
	preview := &job.Schedule{Namespace: w.namespace, Name: p.name, IntervalAnchor: anchor, ScheduleSpec: *p.spec}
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
	return w.writeJSON(http.StatusOK, &ans)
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
	p.spec, err = decodeScheduleWith(raw, previewFields(), func(d *decoder, at fieldPath, value []byte) {
		switch at.name {
		case "name":
			p.name = d.string(at, value)
			if detail := job.ValidateName(p.name); detail != "" && value[0] == '"' {
				d.fail("invalid_value", at, "%s", detail)
			}
		case "n":
			p.n = int(d.integer(at, value, 1, maxNextTicks))
		case "from":
			p.from = d.timestamp(at, value)
		}
	})
	return p, err
}
