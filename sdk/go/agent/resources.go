package agent

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/orrery-io/orrery/api/job"
)

// Resource is something of which an agent has a fixed number of units, such as GPUs or gigabytes of memory.
// A job that asks for units runs only on an agent that has them free, and finds their IDs in [RawJob.Resources].
// The agent counts units, but does not enforce their use.
type Resource struct {
	// Name consists of lowercase letters, digits and underscores, and starts with a letter.
	Name string
	// Units is the number of units. A resource with more than 1,024 is only counted, and cannot have the fields below.
	Units int
	// Env optionally names a variable that lists units, such as CUDA_VISIBLE_DEVICES. The handlers in package builtin
	// set it for the processes that they start. A handler in the agent's own process must select its units itself.
	Env string
	// IDs identifies the units, and needs an entry for each. The default is the comma-separated entries of the
	// agent's own variable Env if that is set, and otherwise "0", "1" and so on.
	IDs []string
	// Device optionally names the device that an exec job's container gets for each unit, with "{}" in place of
	// the ID, as in "nvidia.com/gpu={}".
	Device string
}

const maxIdentifiedUnits = 1024

// ParseResource parses the syntax of the flag --resource, which is NAME=N[,env=VARIABLE][,device=TEMPLATE].
// [New] validates the values.
func ParseResource(text string) (Resource, error) {
	parts := strings.Split(text, ",")
	name, amount, _ := strings.Cut(parts[0], "=")
	units, err := strconv.Atoi(amount)
	if err != nil {
		return Resource{}, errors.New("must start with a name and a whole number, such as gpu=4")
	}

	r := Resource{Name: name, Units: units}
	for _, part := range parts[1:] {
		switch key, value, _ := strings.Cut(part, "="); {
		case key == "env" && value != "" && r.Env == "":
			r.Env = value
		case key == "device" && value != "" && r.Device == "":
			r.Device = value
		default:
			return Resource{}, fmt.Errorf("%q is unexpected; the form is NAME=N[,env=VARIABLE][,device=TEMPLATE], once for each resource", part)
		}
	}
	return r, nil
}

// Resources returns Config.Resources, with their IDs. The caller must not modify them.
func (a *Agent) Resources() []Resource { return a.cfg.Resources }

// resolveResources validates an agent's resources, and returns a copy in which the IDs are set.
func resolveResources(declared []Resource) ([]Resource, error) {
	if len(declared) > job.MaxResources {
		return nil, fmt.Errorf("%d resources are declared; the limit is %d", len(declared), job.MaxResources)
	}

	var resolved []Resource
	for _, r := range declared {
		if err := r.validate(resolved); err != nil {
			return nil, fmt.Errorf("resource %q %w", r.Name, err)
		}
		ids, err := r.unitIDs()
		if err != nil {
			return nil, fmt.Errorf("resource %q %w", r.Name, err)
		}

		r.IDs = ids
		resolved = append(resolved, r)
	}
	return resolved, nil
}

// validate returns an error whose text continues a sentence about the resource, as does unitIDs.
func (r *Resource) validate(others []Resource) error {
	if problem := job.ValidateResource(r.Name, r.Units); problem != "" {
		return errors.New(problem)
	}

	needsIDs := r.Env != "" || r.Device != "" || r.IDs != nil
	switch {
	case slices.ContainsFunc(others, func(other Resource) bool { return other.Name == r.Name }):
		return errors.New("is declared twice; remove one declaration")
	case r.Env != "" && !isVariableName(r.Env):
		return fmt.Errorf("has env=%s; use a variable's name, such as CUDA_VISIBLE_DEVICES", r.Env)
	case r.Env != "" && slices.ContainsFunc(others, func(other Resource) bool { return other.Env == r.Env }):
		return fmt.Errorf("shares env=%s with another resource; give each its own variable", r.Env)
	case r.Device != "" && !strings.Contains(r.Device, "{}"):
		return fmt.Errorf("has device=%s; put {} where a unit's ID belongs, as in nvidia.com/gpu={}", r.Device)
	case needsIDs && r.Units > maxIdentifiedUnits:
		return fmt.Errorf("has %d units, but only up to %d can have IDs; remove env and device", r.Units, maxIdentifiedUnits)
	}
	return nil
}

func isVariableName(name string) bool {
	for i, c := range name {
		isAllowed := c == '_' || unicode.IsLetter(c) || (i > 0 && unicode.IsDigit(c))
		if !isAllowed || c > unicode.MaxASCII {
			return false
		}
	}
	return true
}

func (r *Resource) unitIDs() (ids []string, _ error) {
	own, hasVariable := os.LookupEnv(r.Env)
	switch {
	case r.IDs != nil:
		if len(r.IDs) != r.Units {
			return nil, fmt.Errorf("has %d units and %d IDs; list one ID for each unit", r.Units, len(r.IDs))
		}
		return slices.Clone(r.IDs), nil

	case hasVariable:
		for entry := range strings.SplitSeq(own, ",") {
			if id := strings.TrimSpace(entry); id != "" {
				ids = append(ids, id)
			}
		}
		if len(ids) < r.Units {
			return nil, fmt.Errorf("has %d units, but the agent's %s=%q lists %d; lower the number, or change or unset the variable",
				r.Units, r.Env, own, len(ids))
		}
		return ids[:r.Units], nil

	case r.Units <= maxIdentifiedUnits:
		for i := range r.Units {
			ids = append(ids, strconv.Itoa(i))
		}
	}
	return ids, nil
}

// unitCounts returns the value of wire.Hello.Resources.
func unitCounts(resources []Resource) map[string]int {
	if len(resources) == 0 {
		return nil
	}
	counts := make(map[string]int, len(resources))
	for _, r := range resources {
		counts[r.Name] = r.Units
	}
	return counts
}
