package access

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// CheckTemplate returns an error unless the principal may submit the job that t creates.
func (p Principal) CheckTemplate(namespace string, t *model.Template, defaultsOf DefaultsFunc) *job.Error {
	defaults := defaultsOf(namespace, t.Type)
	t = t.WithTask(defaults)
	spec := model.TemplateSpecWithDefaults(t, nil)
	model.ApplyDefaults(defaults, &spec, t.OmittedFields) // also keeps the limits whose keys t has not computed yet

	fairnessFrom := t.FairnessKeyFrom
	if defaults != nil && t.OmittedFields&model.FieldFairness != 0 {
		fairnessFrom = defaults.FairnessKeyFrom
	}
	return p.CheckJobOfType(namespace, &spec, fairnessFrom, defaultsOf)
}

// CheckSchedule returns an error unless the principal may start the job or run that a tick of s starts.
func (p Principal) CheckSchedule(namespace string, s *model.ScheduleSpec, defaultsOf DefaultsFunc) *job.Error {
	if s.Workflow != "" {
		return p.Check(Submit, ScheduleTarget(namespace, s, nil))
	}
	return p.CheckTemplate(namespace, &s.Template, defaultsOf)
}

// ScheduleTarget returns the workflow, or the queue and job type, that a schedule starts. The
// argument d holds the defaults of the template's job type, and may be nil.
func ScheduleTarget(namespace string, s *model.ScheduleSpec, d *job.Defaults) Target {
	if s.Workflow != "" {
		return Target{Namespace: namespace, Workflow: s.Workflow}
	}
	return JobTarget(namespace, &s.Template.Effective(d).Spec)
}
