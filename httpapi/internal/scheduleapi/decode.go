package scheduleapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/model"
)

// writableScheduleFields are the fields of a schedule that a user gives.
func writableScheduleFields() []string {
	return []string{"description", "expressions", "timezone", "start", "end", "exclude", "jitter", "catch_up", "overlap", "template", "workflow", "input", "agent"}
}

// readOnlyScheduleFields are fields that only answers have. Who sends back what was read is told
// so, instead of being asked whether a near name was meant.
func readOnlyScheduleFields() []string {
	return []string{
		"id", "namespace", "name", "revision", "created_at", "updated_at", "anchor", "paused", "pause_reason", "paused_at", "paused_until", "paused_by",
		"next_at", "queued", "open", "open_jobs", "ticks", "last_tick", "last_job", "state", "summary", "warnings", "agent_revision",
	}
}

func catchUpFields() []string { return []string{"policy", "window", "max"} }

// DecodeSchedule decodes, normalizes and validates a schedule definition. raw must have passed
// rest.CheckJSON. The result shares no memory with it.
func DecodeSchedule(raw []byte) (*job.ScheduleSpec, error) {
	return decodeScheduleWithExtraFields(raw, nil, nil)
}

// decodeScheduleWithExtraFields does the same with fields besides, which it hands to set.
func decodeScheduleWithExtraFields(raw []byte, more []string, set func(d *rest.Decoder, p rest.FieldPath, value []byte)) (*job.ScheduleSpec, error) {
	var d rest.Decoder
	s := &job.ScheduleSpec{}
	var inner error // what is wrong with the template
	known := append(writableScheduleFields(), more...)
	names := append(known, readOnlyScheduleFields()...)
	hasTemplate := false
	d.ForEachFieldIndex(rest.FieldPath{}, raw, names, func(n int, value []byte) {
		p := rest.FieldAt("", names[n])
		switch {
		case slices.Contains(more, names[n]):
			set(&d, p, value)
		case n >= len(known):
			d.AddErrorf("read_only_field", p, "is not for you to set; leave it out%s", rest.ReadOnlyFieldHint(names[n]))
		case names[n] == "template":
			hasTemplate = true
			s.Template, inner = submission.DecodeTemplate(p, value)
		default:
			decodeScheduleField(&d, s, p, value)
		}
	})
	if !hasTemplate && s.Workflow == "" && (len(d.FieldErrors) == 0 || d.FieldErrors[0].Pointer != "") {
		d.AddErrorf("missing_field", rest.FieldAt("", "template"), "is required: the job that each tick makes, such as {\"type\":\"report\"}")
	}
	model.NormalizeScheduleSpec(s)
	if err := rest.MergeFieldErrors(&d, inner); err != nil {
		return nil, err
	}
	if len(d.FieldErrors) == 0 {
		for _, f := range model.ValidateScheduleSpec(s) {
			d.AddError("invalid_value", f)
		}
	}
	checkScheduleTimes(&d, s)
	return s, d.Err()
}

// checkScheduleTimes adds what is wrong with the times of a schedule, but for fields of which
// something is known already.
func checkScheduleTimes(d *rest.Decoder, s *job.ScheduleSpec) {
	_, err := compileCronRule(&job.Schedule{ScheduleSpec: *s})
	httpErr, ok := err.(*rest.HTTPError) //nolint:errorlint // made by compileCronRule, never wrapped
	if !ok {
		return
	}
	before := d.FieldErrors
	for _, f := range httpErr.FieldErrors {
		known := slices.ContainsFunc(before, func(b job.FieldError) bool {
			return b.Pointer == f.Pointer || strings.HasPrefix(b.Pointer, f.Pointer+"/") || strings.HasPrefix(f.Pointer, b.Pointer+"/")
		})
		if !known {
			d.AddError(httpErr.Cause.Code, f)
		}
	}
}

func decodeScheduleField(d *rest.Decoder, s *job.ScheduleSpec, p rest.FieldPath, value []byte) {
	switch p.Name {
	case "description":
		s.Description = d.String(p, value)
	case "expressions":
		if value[0] == '"' {
			s.Expressions = []string{d.String(p, value)}
			return
		}
		s.Expressions = d.Strings(p, value, job.MaxExpressions)
	case "timezone":
		s.Timezone = d.String(p, value)
	case "start":
		s.Start = d.Timestamp(p, value)
	case "end":
		s.End = d.Timestamp(p, value)
	case "exclude":
		s.Exclude = d.Strings(p, value, job.MaxExclusions)
	case "jitter":
		s.Jitter = d.Duration(p, value, true)
	case "catch_up":
		s.CatchUp = decodeCatchUp(d, p, value)
	case "overlap":
		d.DecodeTextValue(p, value, &s.Overlap)
	case "workflow":
		s.Workflow = d.String(p, value)
	case "agent":
		s.Agent = d.String(p, value)
	case "input":
		s.Input = slices.Clone(job.JSON(value))
	}
}

func decodeCatchUp(d *rest.Decoder, p rest.FieldPath, raw []byte) (c job.CatchUp) {
	if raw[0] == '"' {
		d.DecodeTextValue(p, raw, &c.Policy)
		return c
	}
	d.ForEachField(p, raw, catchUpFields(), func(at rest.FieldPath, value []byte) {
		switch at.Name {
		case "policy":
			d.DecodeTextValue(at, value, &c.Policy)
		case "window":
			c.Window = d.Duration(at, value, false)
		case "max":
			c.Max = int(d.Integer(at, value, 1, job.MaxCatchUpTicks))
		}
	})
	return c
}

// readScheduleSpec reads a body of that kind.
func (h *Handler) readScheduleSpec(response *rest.Response, r *http.Request) (*job.ScheduleSpec, error) {
	b, err := response.ReadJSONBody(r, rest.MaxSubmissionBodyBytes, rest.MediaJSON)
	if err != nil {
		return nil, err
	}
	defer rest.PutBuffer(b)
	return DecodeSchedule(b.Bytes())
}
