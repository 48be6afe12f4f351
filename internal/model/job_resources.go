package model

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// Resources merge by name: a job takes each resource that it does not name from its type, or else from its task.
// To opt out of one, it asks for zero units.
// Template.OmittedFields therefore does not need FieldResources, which older templates lack.

// DefaultsHaveResources reports whether a job type's defaults, which may be nil, set resources.
func DefaultsHaveResources(d *job.Defaults) bool { return d != nil && len(d.Resources) > 0 }

// inheritsResources reports whether a job takes any resource from the defaults of its type, which may be nil.
func inheritsResources(s *Spec, defaults *job.Defaults) bool {
	return defaults != nil && len(resourcesNotIn(defaults.Resources, s.Resources)) > 0
}

// resourcesNotIn returns the resources of r that other does not name.
func resourcesNotIn(r, other job.Resources) (rest job.Resources) {
	for _, resource := range r {
		if !slices.ContainsFunc(other, func(o job.Resource) bool { return o.Name == resource.Name }) {
			rest = append(rest, resource)
		}
	}
	return rest
}

// MergeResources returns the resources of base and overrides, sorted by name. If both have a name, overrides wins.
func MergeResources(base, overrides job.Resources) job.Resources {
	merged := slices.Concat(resourcesNotIn(base, overrides), overrides)
	slices.SortFunc(merged, func(a, b job.Resource) int { return strings.Compare(a.Name, b.Name) })
	return merged
}

// ResourcesLeftBy returns the task's resources that the defaults of its type do not name. Either may be nil.
func (o *TaskOptions) ResourcesLeftBy(defaults *job.Defaults) job.Resources {
	switch {
	case o == nil:
		return nil
	case defaults == nil:
		return o.Values.Resources
	}
	return resourcesNotIn(o.Values.Resources, defaults.Resources)
}

// InheritedFields returns the fields that t leaves to the defaults of its job type. The template of a schedule
// that starts workflow runs has no type, and inherits nothing.
func (t *Template) InheritedFields() FieldSet {
	return t.OmittedFields&^FieldResources | bitIf(t.Type != "" && len(t.Resources) == 0, FieldResources)
}
