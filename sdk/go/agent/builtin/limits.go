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

// boundedBy returns the limits with those of most where there are none. It refuses what lies above
// these.
func (l Limits) boundedBy(most Limits) (Limits, error) {
	var err error
	refuse := func(name string, asked, allowed any) {
		err = notAllowedError("limits.%s is %v, and this agent allows %v at most", name, asked, allowed)
	}
	applyCeiling(&l.Memory, most.Memory, "memory", refuse)
	applyCeiling(&l.CPUs, most.CPUs, "cpus", refuse)
	applyCeiling(&l.Processes, most.Processes, "processes", refuse)
	applyCeiling(&l.CPUTime, most.CPUTime, "cpu_time", refuse)
	applyCeiling(&l.OpenFiles, most.OpenFiles, "open_files", refuse)
	applyCeiling(&l.FileSize, most.FileSize, "file_size", refuse)
	return l, err
}

func applyCeiling[T Size | float64 | int64 | job.Duration](asked *T, most T, name string, refuse func(name string, asked, allowed any)) {
	switch {
	case most == 0:
	case *asked == 0:
		*asked = most
	case *asked > most:
		refuse(name, *asked, most)
	}
}

// apply gives the command its limits, and a control group if there can be one. The group is to be
// removed afterwards.
func (l Limits) apply(c *supervise.Command, groups *supervise.Cgroups, none error) error {
	all := supervise.CgroupLimits{Memory: int64(l.Memory), CPUs: l.CPUs, Processes: l.Processes}
	c.Limits = make(map[string]uint64)
	each := func(name string, most int64) {
		if most > 0 {
			c.Limits[name] = uint64(most)
		}
	}
	if groups.MissingController(supervise.CgroupLimits{Memory: all.Memory}) != "" {
		each("data", all.Memory)
		all.Memory = 0
	}
	if lacks := groups.MissingController(all); lacks != "" {
		why := "the agent's control group doesn't have it"
		if none != nil {
			why = none.Error()
		}
		return fmt.Errorf("its limits need the controller %s of control groups, version 2: %s", lacks, why)
	}
	each("cpu", int64((l.CPUTime+job.Second-1)/job.Second))
	each("nofile", l.OpenFiles)
	each("fsize", int64(l.FileSize))
	if groups == nil {
		return nil
	}
	group, err := groups.New(all)
	if err != nil {
		return fmt.Errorf("make a control group: %w", err)
	}
	c.Cgroup = group
	return nil
}
