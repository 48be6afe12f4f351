package memory

import (
	"bufio"
	"bytes"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// defaultAvailableBytes is what is assumed where the system doesn't tell.
const defaultAvailableBytes = 4 << 30

// AvailableBytes returns how much memory this process may have, in bytes: the limit of its
// control group, or three quarters of the machine's.
func AvailableBytes() int64 { return availableBytesUnder("/") }

func availableBytesUnder(root string) int64 {
	machine := machineMemoryBytes(root)
	if limit := cgroupMemoryLimit(root); limit < machine {
		return limit
	}
	return machine / 4 * 3
}

// machineMemoryBytes is how much memory the machine has.
func machineMemoryBytes(root string) int64 {
	b, err := os.ReadFile(filepath.Join(root, "proc/meminfo"))
	if err != nil {
		return defaultAvailableBytes
	}
	for line := range strings.Lines(string(b)) {
		f := strings.Fields(line)
		if len(f) >= 2 && f[0] == "MemTotal:" {
			if n, err := strconv.ParseInt(f[1], 10, 64); err == nil {
				return n << 10
			}
		}
	}
	return defaultAvailableBytes
}

// cgroupMemoryLimit is the least limit of the control groups that this process is in, of
// version 2 or 1; math.MaxInt64 for none.
func cgroupMemoryLimit(root string) int64 {
	b, err := os.ReadFile(filepath.Join(root, "proc/self/cgroup"))
	if err != nil {
		return math.MaxInt64
	}
	lowest := int64(math.MaxInt64)
	for lines := bufio.NewScanner(bytes.NewReader(b)); lines.Scan(); {
		f := strings.SplitN(lines.Text(), ":", 3)
		if len(f) != 3 {
			continue
		}
		at, file := "sys/fs/cgroup", "memory.max"
		switch {
		case f[1] == "":
		case strings.Contains(","+f[1]+",", ",memory,"):
			at, file = "sys/fs/cgroup/memory", "memory.limit_in_bytes"
		default:
			continue
		}
		// In a container the path is that of the host, and the group is the root.
		for dir := f[2]; ; dir = filepath.Dir(dir) {
			lowest = min(lowest, readLimitFile(filepath.Join(root, at, dir, file)))
			if dir == "/" || dir == "." {
				break
			}
		}
	}
	return lowest
}

// readLimitFile reads a file with a number of bytes, or "max".
func readLimitFile(path string) int64 {
	b, err := os.ReadFile(path)
	if err != nil {
		return math.MaxInt64
	}
	n, err := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64)
	if err != nil || n <= 0 {
		return math.MaxInt64
	}
	return n
}
