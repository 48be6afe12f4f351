package builtin

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/supervise"
)

// Limits are what a program of exec may use. Zero is without a limit.
type Limits struct {
	// Memory is that of the program and all that it starts where there are control groups,
	// otherwise that of each process.
	Memory Size `json:"memory"`
	// CPUs and Processes are those of the program and all that it starts. They need control
	// groups.
	CPUs      float64 `json:"cpus"`
	Processes int64   `json:"processes"`
	// CPUTime, OpenFiles and FileSize are those of each process.
	CPUTime   job.Duration `json:"cpu_time"`
	OpenFiles int64        `json:"open_files"`
	FileSize  Size         `json:"file_size"`
}

// UnmarshalJSON is as strict as the payload around it.
func (l *Limits) UnmarshalJSON(b []byte) error {
	type plain Limits
	return decodeStrict(b, (*plain)(l))
}

// ParseLimits reads limits as they are written on a command line: the values by the names that
// the fields have in a payload.
func ParseLimits(values map[string]string) (Limits, error) {
	fields := make(map[string]any, len(values))
	for name, value := range values {
		fields[name] = value
		if name == "cpus" || name == "processes" || name == "open_files" {
			fields[name] = json.Number(value)
		}
	}
	var l Limits
	b, err := json.Marshal(fields)
	if err != nil {
		return l, errors.New("a limit that should be a number is none")
	}
	if err := decodeStrict(b, &l); err != nil {
		return l, err
	}
	return l, l.validate()
}

func (l *Limits) validate() error {
	if l.CPUs < 0 || l.Processes < 0 || l.CPUTime < 0 || l.OpenFiles < 0 {
		return badPayloadError("has a negative limit")
	}
	return nil
}

// boundedBy fills in unset limits from ceiling. It returns an error if a limit exceeds its ceiling.
func (l Limits) boundedBy(ceiling Limits) (Limits, error) {
	var err error
	reject := func(name string, requested, allowed any) {
		err = notAllowedError("limits.%s is %v, and this agent allows %v at most", name, requested, allowed)
	}
	defaultOrCheckCeiling(&l.Memory, ceiling.Memory, "memory", reject)
	defaultOrCheckCeiling(&l.CPUs, ceiling.CPUs, "cpus", reject)
	defaultOrCheckCeiling(&l.Processes, ceiling.Processes, "processes", reject)
	defaultOrCheckCeiling(&l.CPUTime, ceiling.CPUTime, "cpu_time", reject)
	defaultOrCheckCeiling(&l.OpenFiles, ceiling.OpenFiles, "open_files", reject)
	defaultOrCheckCeiling(&l.FileSize, ceiling.FileSize, "file_size", reject)
	return l, err
}

func defaultOrCheckCeiling[T Size | float64 | int64 | job.Duration](requested *T, ceiling T, name string, reject func(name string, requested, allowed any)) {
	switch {
	case ceiling == 0:
	case *requested == 0:
		*requested = ceiling
	case *requested > ceiling:
		reject(name, *requested, ceiling)
	}
}

// applyToCommand gives the command its limits, and a control group if there can be one. The group is to be
// removed afterwards.
func (l Limits) applyToCommand(c *supervise.Command, groups *supervise.Cgroups, cgroupsErr error) error {
	all := supervise.CgroupLimits{Memory: int64(l.Memory), CPUs: l.CPUs, Processes: l.Processes}
	c.Limits = make(map[string]uint64)
	setRlimit := func(name string, limit int64) {
		if limit > 0 {
			c.Limits[name] = uint64(limit)
		}
	}
	if groups.MissingController(supervise.CgroupLimits{Memory: all.Memory}) != "" {
		setRlimit("data", all.Memory)
		all.Memory = 0
	}
	if missing := groups.MissingController(all); missing != "" {
		reason := "the agent's control group doesn't have it"
		if cgroupsErr != nil {
			reason = cgroupsErr.Error()
		}
		return fmt.Errorf("its limits need the controller %s of control groups, version 2: %s", missing, reason)
	}
	setRlimit("cpu", int64((l.CPUTime+job.Second-1)/job.Second))
	setRlimit("nofile", l.OpenFiles)
	setRlimit("fsize", int64(l.FileSize))
	if groups == nil {
		return nil
	}
	group, err := groups.New(all)
	if err != nil {
		return fmt.Errorf("make a control group: %w", err)
	}
	c.CgroupDir = group
	return nil
}
