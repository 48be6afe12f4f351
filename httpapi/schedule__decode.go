package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// scheduleFields are the fields of a schedule that a user gives.
func scheduleFields() []string {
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

// decodeSchedule reads what a user says of a schedule. What it returns is checked
// and complete, but for what only package cron can tell, and shares no memory with
// raw, which must have passed checkJSON.
func decodeSchedule(raw []byte) (*job.ScheduleSpec, error) {
	return decodeScheduleWith(raw, nil, nil)
}

// decodeScheduleWith does the same with fields besides, which it hands to set.
func decodeScheduleWith(raw []byte, more []string, set func(d *decoder, p fieldPath, value []byte)) (*job.ScheduleSpec, error) {
	var d decoder
	s := &job.ScheduleSpec{}
	var inner error // what is wrong with the template
	known := append(scheduleFields(), more...)
	names := append(known, readOnlyScheduleFields()...)
	has := false
	d.object(fieldPath{}, raw, names, func(n int, value []byte) {
		p := fieldAt("", names[n])
		switch {
		case slices.Contains(more, names[n]):
			set(&d, p, value)
		case n >= len(known):
			d.fail("read_only_field", p, "is not for you to set; leave it out%s", readOnlyFieldHint(names[n]))
		case names[n] == "template":
			has = true
			s.Template, inner = decodeTemplate(p, value)
		default:
			decodeScheduleField(&d, s, p, value)
		}
	})
	if !has && s.Workflow == "" && (len(d.fieldErrors) == 0 || d.fieldErrors[0].Pointer != "") {
		d.fail("missing_field", fieldAt("", "template"), "is required: the job that each tick makes, such as {\"type\":\"report\"}")
	}
	s.Normalize()
	if err := mergeFieldErrors(&d, inner); err != nil {
		return nil, err
	}
	if len(d.fieldErrors) == 0 {
		for _, f := range s.Validate() {
			d.addError("invalid_value", f)
		}
	}
	checkScheduleTimes(&d, s)
	return s, d.err()
}

// checkScheduleTimes adds what is wrong with the times of a schedule, but for fields of which
// something is known already.
func checkScheduleTimes(d *decoder, s *job.ScheduleSpec) {
	_, err := cronRule(&job.Schedule{ScheduleSpec: *s})
	wrong, ok := err.(*httpError) //nolint:errorlint // made by cronRule, never wrapped
	if !ok {
		return
	}
	before := d.fieldErrors
	for _, f := range wrong.fields {
		known := slices.ContainsFunc(before, func(b job.FieldError) bool {
			return b.Pointer == f.Pointer || strings.HasPrefix(b.Pointer, f.Pointer+"/") || strings.HasPrefix(f.Pointer, b.Pointer+"/")
		})
		if !known {
			d.addError(wrong.cause.Code, f)
		}
	}
}

func decodeScheduleField(d *decoder, s *job.ScheduleSpec, p fieldPath, value []byte) {
	switch p.name {
	case "description":
		s.Description = d.string(p, value)
	case "expressions":
		if value[0] == '"' {
			s.Expressions = []string{d.string(p, value)}
			return
		}
		s.Expressions = d.strings(p, value, job.MaxExpressions)
	case "timezone":
		s.Timezone = d.string(p, value)
	case "start":
		s.Start = d.timestamp(p, value)
	case "end":
		s.End = d.timestamp(p, value)
	case "exclude":
		s.Exclude = d.strings(p, value, job.MaxExclusions)
	case "jitter":
		s.Jitter = d.duration(p, value, true)
	case "catch_up":
		s.CatchUp = decodeCatchUp(d, p, value)
	case "overlap":
		d.unmarshalText(p, value, &s.Overlap)
	case "workflow":
		s.Workflow = d.string(p, value)
	case "agent":
		s.Agent = d.string(p, value)
	case "input":
		s.Input = slices.Clone(job.JSON(value))
	}
}

func decodeCatchUp(d *decoder, p fieldPath, raw []byte) (c job.CatchUp) {
	if raw[0] == '"' {
		d.unmarshalText(p, raw, &c.Policy)
		return c
	}
	names, parent := catchUpFields(), p.String()
	d.object(p, raw, names, func(n int, value []byte) {
		at := fieldAt(parent, names[n])
		switch names[n] {
		case "policy":
			d.unmarshalText(at, value, &c.Policy)
		case "window":
			c.Window = d.duration(at, value, false)
		case "max":
			c.Max = int(d.integer(at, value, 1, job.MaxCatchUp))
		}
	})
	return c
}

// readSchedule reads a body of that kind.
func (h *scheduleHandler) readSchedule(w *response, r *http.Request) (*job.ScheduleSpec, error) {
	b, err := w.readJSON(r, maxSubmissionBody, mediaJSON)
	if err != nil {
		return nil, err
	}
	defer putBuffer(b)
	return decodeSchedule(b.Bytes())
}
