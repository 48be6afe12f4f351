package model

import "github.com/orrery-io/orrery/api/job"

// A job or template without resources leaves them to its type and its task. To opt out, it asks for zero units.
// Template.OmittedFields therefore does not need FieldResources, which older templates lack.

// DefaultsHaveResources reports whether a job type's defaults, which may be nil, set resources.
func DefaultsHaveResources(d *job.Defaults) bool { return d != nil && len(d.Resources) > 0 }

// inheritsResources reports whether a job takes its resources from the defaults of its type, which may be nil.
func inheritsResources(s *Spec, defaults *job.Defaults) bool {
	return len(s.Resources) == 0 && DefaultsHaveResources(defaults)
}

// InheritedFields returns the fields that t leaves to the defaults of its job type.
func (t *Template) InheritedFields() FieldSet {
	return t.OmittedFields&^FieldResources | bitIf(len(t.Resources) == 0, FieldResources)
}
