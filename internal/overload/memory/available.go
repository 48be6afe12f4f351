package memory

import (
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// defaultAvailableBytes is the assumed memory of a machine whose /proc/meminfo cannot be read.
const defaultAvailableBytes = 4 << 30

// AvailableBytes returns the memory that this process may use, in bytes. If the process has a
// cgroup limit below the machine's memory, the result is that limit. Otherwise the result is three
// quarters of the machine's memory.
func AvailableBytes() int64 { return availableBytesUnder("/") }

func availableBytesUnder(root string) int64 {
	machine := machineMemoryBytes(root)
	if limit := cgroupMemoryLimit(root); limit < machine {
		return limit
	}
	return machine / 4 * 3
}

// machineMemoryBytes returns MemTotal from /proc/meminfo, or defaultAvailableBytes if it is
// unavailable.
func machineMemoryBytes(root string) int64 {
	content, err := os.ReadFile(filepath.Join(root, "proc/meminfo"))
	if err != nil {
		return defaultAvailableBytes
	}

	for line := range strings.Lines(string(content)) {
		fields := strings.Fields(line)
		if len(fields) >= 2 && fields[0] == "MemTotal:" {
			if kib, err := strconv.ParseInt(fields[1], 10, 64); err == nil {
				return kib << 10
			}
		}
	}
	return defaultAvailableBytes
}

// cgroupMemoryLimit returns the lowest memory limit of the process's cgroups (v1 or v2) and their
// ancestors, or math.MaxInt64 if there is no limit.
func cgroupMemoryLimit(root string) int64 {
	content, err := os.ReadFile(filepath.Join(root, "proc/self/cgroup"))
	if err != nil {
		return math.MaxInt64
	}

	lowest := int64(math.MaxInt64)
	for line := range strings.Lines(string(content)) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3) // ID:CONTROLLERS:PATH
		if len(fields) != 3 {
			continue
		}

		controllers, cgroup := fields[1], fields[2]
		switch {
		case controllers == "": // v2
			// Above memory.high, which systemd's MemoryHigh= sets, the kernel slows the process almost to a halt.
			mount := filepath.Join(root, "sys/fs/cgroup")
			lowest = min(lowest, inheritedLimit(mount, cgroup, "memory.max"), inheritedLimit(mount, cgroup, "memory.high"))
		case slices.Contains(strings.Split(controllers, ","), "memory"): // v1
			lowest = min(lowest, inheritedLimit(filepath.Join(root, "sys/fs/cgroup/memory"), cgroup, "memory.limit_in_bytes"))
		}
	}
	return lowest
}

// inheritedLimit returns the lowest limit in the given file of a cgroup and all of its ancestors.
//
// In a container, /proc/self/cgroup may show a path that exists only on the host. The container's own
// cgroup is then mounted at the root.
func inheritedLimit(mount, cgroup, file string) int64 {
	limit := readLimitFile(filepath.Join(mount, cgroup, file))
	if cgroup == "/" || cgroup == "." {
		return limit
	}
	return min(limit, inheritedLimit(mount, path.Dir(cgroup), file))
}

// readLimitFile returns the limit, in bytes, that is stored in a cgroup limit file. It returns
// math.MaxInt64 if the file contains "max" or cannot be read.
func readLimitFile(name string) int64 {
	content, err := os.ReadFile(name)
	if err != nil {
		return math.MaxInt64
	}
	limit, err := strconv.ParseInt(strings.TrimSpace(string(content)), 10, 64)
	if err != nil || limit <= 0 {
		return math.MaxInt64
	}
	return limit
}
