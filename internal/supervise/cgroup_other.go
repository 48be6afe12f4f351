//go:build !linux

package supervise

import "errors"

// Cgroups are control groups, which only Linux has.
type Cgroups struct{}

// CgroupLimits are what a control group may use.
type CgroupLimits struct {
	Memory    int64
	CPUs      float64
	Processes int64
}

// OpenCgroups is not possible here.
func OpenCgroups(string) (*Cgroups, error) {
	return nil, errors.New("only Linux has control groups")
}

// MissingController returns the controller that the limits need.
func (*Cgroups) MissingController(l CgroupLimits) string {
	switch {
	case l.Memory > 0:
		return "memory"
	case l.CPUs > 0:
		return "cpu"
	case l.Processes > 0:
		return "pids"
	}
	return ""
}

// New is not possible here.
func (*Cgroups) New(CgroupLimits) (string, error) {
	return "", errors.New("only Linux has control groups")
}

// OutOfMemory is not known here.
func OutOfMemory(string) bool { return false }

// RemoveCgroup has nothing to remove.
func RemoveCgroup(string) {}
