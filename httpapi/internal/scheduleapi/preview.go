package scheduleapi

import (
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *Handler) previewSchedule(x *rest.Exchange, body rest.Body[api.SchedulePreviewRequest]) (*api.SchedulePreview, error) {
	req, err := decodePreviewRequest(body.RawJSON)
	if err != nil {
		return nil, err
	}

	if err := h.requireOnTarget(x, access.View, req.spec); err != nil {
		return nil, err
	}
	if err := h.authorizeRunAs(x, req.spec); err != nil {
		return nil, err
	}
	if _, err := h.admitScheduleTarget(x.Context(), x.Namespace, req.spec, nil); err != nil {
		return nil, err
	}

	now := h.Machine.Now()
	anchor := now - now%job.Time(job.Second)
	old, err := h.Machine.Schedule(x.NamespacedKey(req.scheduleName))
	if err == nil {
		// As in a PUT request, "@every" intervals keep counting from the existing schedule's start time.
		anchor = old.IntervalAnchor
	}
	if err := checkDialect(req.spec, old); err != nil {
		return nil, err
	}

	preview := &model.Schedule{
		Namespace:      x.Namespace,
		Name:           req.scheduleName,
		IntervalAnchor: anchor,
		UpdatedBy:      x.Principal.Name,
		ScheduleSpec:   *req.spec,
	}
	rule, err := compileCronRule(preview)
	if err != nil {
		return nil, err
	}

	after := now
	if req.from != 0 {
		after = req.from - 1 // include a tick that falls exactly at req.from
	}
	resp := api.SchedulePreview{Summary: rule.Describe(), ExpandedExpressions: rule.Expressions()}
	resp.Warnings, _ = h.scheduleWarnings(x.Principal, rule, preview, now)
	if resp.Warnings == nil {
		resp.Warnings = []string{}
	}
	resp.Next, err = nextTicks(rule, preview.Key(), req.spec, after.Time(), req.tickCount, nextTicksSearchTimeout)
	if err != nil {
		return nil, err
	}
	return &resp, nil
}

type previewRequest struct {
	spec         *model.ScheduleSpec
	scheduleName string
	tickCount    int
	from         job.Time
}

// extraFields returns the fields that a preview request accepts in addition to those of a schedule.
func (p *previewRequest) extraFields() rest.Fields {
	return rest.Fields{
		rest.NameField("name", &p.scheduleName),
		rest.IntField("n", &p.tickCount, 1, maxNextTicks),
		rest.TimeField("from", &p.from),
	}
}

func decodePreviewRequest(raw []byte) (*previewRequest, error) {
	req := &previewRequest{tickCount: 10}
	var err error
	req.spec, err = decodeScheduleWithExtraFields(raw, req.extraFields())
	return req, err
}
