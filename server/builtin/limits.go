package builtin

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/internal/sys/supervise"
)

// Limits holds the resource limits of a program run by exec. A zero field means no limit.
type Limits struct {
	// Memory limits the total memory of the program and its descendants, using the cgroup memory
	// controller. If that controller is unavailable, the limit applies to each process separately.
	Memory Size `json:"memory"`
	// CPUs limits the number of CPU cores in use, and Processes limits the number of processes.
	// Each limit applies to the program and its descendants together, and requires cgroups.
	CPUs      float64 `json:"cpus"`
	Processes int64   `json:"processes"`
	// CPUTime, OpenFiles and FileSize apply to each process separately. CPUTime is rounded up to
	// whole seconds.
	CPUTime   job.Duration `json:"cpu_time"`
	OpenFiles int64        `json:"open_files"`
	FileSize  Size         `json:"file_size"`
}

// UnmarshalJSON implements json.Unmarshaler. It rejects unknown fields and negative limits.
func (l *Limits) UnmarshalJSON(b []byte) error {
	if e := payloads.Decode(b, (*payloads.Limits)(l)); e != nil {
		return errors.New("limits" + e.Pointer + " " + e.Detail)
	}
	return nil
}

// ParseLimits parses limits from command-line strings. The keys are the JSON field names of
// [Limits], as in {"memory": "64MiB", "cpus": "0.5"}. It returns an error for an unknown key or an
// invalid value.
func ParseLimits(values map[string]string) (Limits, error) {
	fields := make(map[string]any, len(values))
	for name, value := range values {
		fields[name] = value
		if name == "cpus" || name == "processes" || name == "open_files" {
			fields[name] = json.Number(value)
		}
	}

	var limits Limits
	encoded, err := json.Marshal(fields)
	if err != nil {
		return limits, errors.New("the values of cpus, processes and open_files must be numbers")
	}
	err = limits.UnmarshalJSON(encoded)
	return limits, err
}

// boundedBy checks the limits that a job requested (l) against the agent's limits (ceiling), and
// returns the limits to use. Each limit that the job left unset takes the agent's value. boundedBy
// returns an error if the job requested more than the agent allows.
func (l Limits) boundedBy(ceiling Limits) (Limits, error) {
	var err error
	reject := func(name string, requested, allowed any) {
		err = notAllowedError("limits.%s is %v, but this agent allows at most %v", name, requested, allowed)
	}
	defaultOrCheckCeiling(&l.Memory, ceiling.Memory, "memory", reject)
	defaultOrCheckCeiling(&l.CPUs, ceiling.CPUs, "cpus", reject)
	defaultOrCheckCeiling(&l.Processes, ceiling.Processes, "processes", reject)
	defaultOrCheckCeiling(&l.CPUTime, ceiling.CPUTime, "cpu_time", reject)
	defaultOrCheckCeiling(&l.OpenFiles, ceiling.OpenFiles, "open_files", reject)
	defaultOrCheckCeiling(&l.FileSize, ceiling.FileSize, "file_size", reject)
	return l, err
}

// defaultOrCheckCeiling sets an unset limit to the ceiling, and calls reject for a limit that exceeds it.
func defaultOrCheckCeiling[T Size | float64 | int64 | job.Duration](
	requested *T, ceiling T, name string, reject func(name string, requested, allowed any),
) {
	switch {
	case ceiling == 0: // the agent has no limit, so any request is allowed
	case *requested == 0:
		*requested = ceiling
	case *requested > ceiling:
		reject(name, *requested, ceiling)
	}
}

// rlimits returns the limits that apply to each process separately.
func (l Limits) rlimits() map[string]uint64 {
	limits := map[string]uint64{
		"cpu":    uint64((l.CPUTime + job.Second - 1) / job.Second),
		"nofile": uint64(l.OpenFiles),
		"fsize":  uint64(l.FileSize),
	}
	maps.DeleteFunc(limits, func(_ string, limit uint64) bool { return limit == 0 })
	return limits
}

// applyToCommand sets the command's resource limits. If cgroups are available, it also creates a
// cgroup for the command. The caller must remove the cgroup afterward.
func (l Limits) applyToCommand(cmd *supervise.Command, cgroups *supervise.Cgroups, cgroupsErr error) error {
	cgroupLimits := supervise.CgroupLimits{Memory: int64(l.Memory), CPUs: l.CPUs, Processes: l.Processes}
	cmd.Limits = l.rlimits()
	lacksMemoryController := cgroups.MissingController(supervise.CgroupLimits{Memory: cgroupLimits.Memory}) != ""
	if lacksMemoryController { // limit the data segment of each process instead
		cmd.Limits["data"] = uint64(cgroupLimits.Memory)
		cgroupLimits.Memory = 0
	}

	if missing := cgroups.MissingController(cgroupLimits); missing != "" {
		reason := "the controller is not enabled in the agent's cgroup"
		if cgroupsErr != nil {
			reason = cgroupsErr.Error()
		}
		return fmt.Errorf("the limits require the cgroup v2 controller %s: %s", missing, reason)
	}

	if cgroups == nil {
		return nil
	}
	group, err := cgroups.New(cgroupLimits)
	if err != nil {
		return fmt.Errorf("create a cgroup: %w", err)
	}
	cmd.CgroupDir = group
	return nil
}
