//go:build !linux

package supervise

import "errors"

// OpenCgroups always returns an error on this platform.
func OpenCgroups(string) (*Cgroups, error) {
	return nil, errors.New("cgroups are supported only on Linux")
}

// New always returns an error on this platform.
func (*Cgroups) New(CgroupLimits) (string, error) {
	return "", errors.New("cgroups are supported only on Linux")
}

// OutOfMemory always returns false on this platform.
func OutOfMemory(string) bool { return false }

// RemoveCgroup does nothing on this platform.
func RemoveCgroup(string) {}
