package builtin

import (
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/sdk/go/agent"
)

// withUnits returns env with each resource's variable set to the held IDs, in place of any earlier value.
// The variable of a resource that is not held is empty, so that a program cannot stray onto another job's device.
func withUnits(env []string, resources []agent.Resource, held map[string][]string) []string {
	for _, r := range resources {
		if r.Env == "" {
			continue
		}
		env = slices.DeleteFunc(env, func(entry string) bool {
			name, _, _ := strings.Cut(entry, "=")
			return foldEnvName(name) == foldEnvName(r.Env)
		})
		env = append(env, r.Env+"="+strings.Join(held[r.Name], ","))
	}
	return env
}

// containerDevices returns the devices that a container needs for the held units. It returns an error if a
// resource has a variable but no template, because the program would then silently run without its devices.
func containerDevices(resources []agent.Resource, held map[string][]string) (devices []string, _ error) {
	for _, r := range resources {
		ids := held[r.Name]
		if r.Device == "" && r.Env != "" && len(ids) > 0 {
			return nil, newHandlerError("not_started",
				`this agent cannot pass %s to a container; remove "image", or add a device template to the agent's flag, `+
					`as in --resource %s=%d,env=%s,device=nvidia.com/gpu={}`, r.Name, r.Name, r.Units, r.Env)
		}
		if r.Device != "" {
			for _, id := range ids {
				devices = append(devices, strings.ReplaceAll(r.Device, "{}", id))
			}
		}
	}
	return devices, nil
}

// idsInContainer renumbers the held units from 0. A container has only its own devices, so with the host's
// numbers, a library such as CUDA would find none.
func idsInContainer(held map[string][]string) map[string][]string {
	renumbered := make(map[string][]string, len(held))
	for name, ids := range held {
		for i := range ids {
			renumbered[name] = append(renumbered[name], strconv.Itoa(i))
		}
	}
	return renumbered
}
