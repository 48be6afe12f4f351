package job

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Limits on the resources of a job or an agent.
const (
	// MaxResources is the maximum number of resources that a job or an agent can name.
	MaxResources = 16
	// MaxResourceNameBytes is the maximum length of a resource's name.
	MaxResourceNameBytes = 63
	// MaxResourceUnits is the maximum number of units of one resource.
	MaxResourceUnits = 1_000_000_000
)

// Resource is a number of units of something that agents have a fixed amount of, such as GPUs.
type Resource struct {
	Name  string `json:"name" msg:"n"`
	Units int    `json:"units" msg:"u"`
}

// Resources is what a job needs or an agent has. The names are unique and sorted, so that every node encodes
// them in the same order. It encodes as a JSON object, such as {"gpu":2}.
type Resources []Resource

// ResourcesOf converts a map to sorted Resources. It returns nil for an empty map.
func ResourcesOf(m map[string]int) (resources Resources) {
	for name, units := range m {
		resources = append(resources, Resource{Name: name, Units: units})
	}
	slices.SortFunc(resources, func(a, b Resource) int { return strings.Compare(a.Name, b.Name) })
	return resources
}

// IsZero reports whether r names no resource. Encoders use it to omit the field.
func (r Resources) IsZero() bool { return len(r) == 0 }

// Map returns the resources as a new map, or nil if there are none.
func (r Resources) Map() map[string]int {
	if len(r) == 0 {
		return nil
	}
	m := make(map[string]int, len(r))
	for _, resource := range r {
		m[resource.Name] = resource.Units
	}
	return m
}

// Units returns the number of units of the named resource, or zero if r lacks it.
func (r Resources) Units(name string) int {
	for _, resource := range r {
		if resource.Name == name {
			return resource.Units
		}
	}
	return 0
}

// Covers reports whether r has at least the units in needs.
func (r Resources) Covers(needs Resources) bool {
	for _, need := range needs {
		if r.Units(need.Name) < need.Units {
			return false
		}
	}
	return true
}

// Positive returns the resources that have any units, or nil if there are none. The result may share memory with r.
func (r Resources) Positive() Resources {
	isEmpty := func(resource Resource) bool { return resource.Units == 0 }
	if slices.ContainsFunc(r, isEmpty) {
		r = slices.DeleteFunc(slices.Clone(r), isEmpty)
	}
	if len(r) == 0 {
		return nil
	}
	return r
}

// String returns the resources in the form "gpu=2,memory_gb=64".
func (r Resources) String() string {
	parts := make([]string, len(r))
	for i, resource := range r {
		parts[i] = fmt.Sprintf("%s=%d", resource.Name, resource.Units)
	}
	return strings.Join(parts, ",")
}

// MarshalJSON encodes the resources as an object with sorted keys.
func (r Resources) MarshalJSON() ([]byte, error) {
	if len(r) == 0 {
		return []byte("{}"), nil
	}
	return json.Marshal(r.Map())
}

// UnmarshalJSON decodes an object whose values are integers.
func (r *Resources) UnmarshalJSON(b []byte) error {
	var m map[string]int
	if err := json.Unmarshal(b, &m); err != nil {
		return errors.New("must be an object whose values are integers")
	}
	*r = ResourcesOf(m)
	return nil
}

// ValidateResource describes why a resource is invalid, or returns "" if it is valid. A name starts with a
// lowercase letter, and has only lowercase letters, digits and underscores.
func ValidateResource(name string, units int) string {
	const letters = "abcdefghijklmnopqrstuvwxyz"
	isName := name != "" && strings.Contains(letters, name[:1]) && strings.Trim(name, letters+"0123456789_") == ""
	switch {
	case !isName || len(name) > MaxResourceNameBytes:
		return fmt.Sprintf("has the invalid name %.70q; use up to %d lowercase letters, digits and underscores, starting with a letter",
			name, MaxResourceNameBytes)
	case units < 0 || units > MaxResourceUnits:
		return fmt.Sprintf("has %d units of %s; the number must be 0 to %d", units, name, MaxResourceUnits)
	}
	return ""
}

// Validate describes the first problem in r, or returns "" if there is none.
func (r Resources) Validate() string {
	if len(r) > MaxResources {
		return fmt.Sprintf("has %d entries; the limit is %d", len(r), MaxResources)
	}
	for _, resource := range r {
		if problem := ValidateResource(resource.Name, resource.Units); problem != "" {
			return problem
		}
	}
	return ""
}
