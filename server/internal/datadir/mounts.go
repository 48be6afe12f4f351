package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// checkMounted returns an error if dir has no node.json and /etc/fstab places dir on a volume that
// is not currently mounted. Without this check, the empty mount point would look like a new data
// directory, and Open would create a new node there.
func checkMounted(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, IdentityFile)); !errors.Is(err, os.ErrNotExist) {
		return nil //nolint:nilerr // Open reports an unreadable directory
	}
	if point := UnmountedVolume(dir); point != "" {
		return fmt.Errorf("the data directory %s has no data, and the volume that /etc/fstab lists for %s is not mounted; mount it and start the node again, or remove that line from /etc/fstab to start a new, empty node",
			dir, point)
	}
	return nil
}

// UnmountedVolume returns the mount point on which /etc/fstab places dir, if nothing is mounted there.
// Otherwise it returns "".
func UnmountedVolume(dir string) string {
	dir, _ = filepath.Abs(dir)
	configured, _ := os.ReadFile("/etc/fstab")
	mounted, _ := os.ReadFile("/proc/self/mounts")
	return missingMount(dir, string(configured), string(mounted))
}

// missingMount checks whether dir belongs on a file system that is configured but not mounted. If
// so, it returns the mount point. Otherwise it returns "".
//
// The last two arguments list the configured mounts and the current mounts, in the format of
// fstab(5). If the list of current mounts is empty, the check is skipped.
func missingMount(dir, configured, mounted string) string {
	if mounted == "" {
		return ""
	}

	dir = resolveLinks(dir)
	present := mountPoints(mounted)
	for _, point := range mountPoints(configured) {
		point = resolveLinks(point)
		if strings.HasPrefix(dir+"/", point+"/") && !slices.Contains(present, point) {
			return point
		}
	}
	return ""
}

func mountPoints(table string) (points []string) {
	for line := range strings.Lines(table) {
		fields := strings.Fields(line)
		if len(fields) > 1 && !strings.HasPrefix(fields[0], "#") && filepath.IsAbs(fields[1]) {
			points = append(points, filepath.Clean(strings.ReplaceAll(fields[1], `\040`, " "))) // fstab(5) escapes spaces
		}
	}
	return points
}

// resolveLinks resolves the symbolic links in an absolute path. The path need not exist. Links are
// resolved in the part that exists, and the rest is appended unchanged.
func resolveLinks(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolveLinks(parent), filepath.Base(path))
	}
	return path
}
