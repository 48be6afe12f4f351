package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/obs"
)

// explainLostFiles returns the error of a node that has stopped because a file disappeared from
// its data directory. The open database may be the last copy, so it is saved first.
func (s *Server) explainLostFiles(ctx context.Context, lost error) error {
	s.log.ErrorContext(ctx, "the data directory has lost a file; saving a backup of the open database", obs.Err(lost))
	advice := "If the files still exist, put them back or mount the volume, and start the node again"
	path, err := s.rescue(ctx)
	switch {
	case err != nil:
		advice += fmt.Sprintf(". Otherwise use another node's data or a backup, because the open database could not be saved (%v)", err)
	case !s.standalone(): // not the stored peers, which lag behind the membership
		advice += fmt.Sprintf(". Otherwise move the rest of the directory aside and let the node join again, provided that a majority of the nodes still have their data. If only a minority do, run `orrery cluster recover` on one of those. If none does, start a new cluster and use the newest rescued database; this node's was saved to %s for `orrery restore`", path)
	default:
		advice += fmt.Sprintf(". Otherwise move the rest of the directory aside, start the node, and run `orrery restore %s`; that backup was just saved from the open database", path)
	}
	return fmt.Errorf("the node stopped because it can no longer keep its data: %w. %s", lost, advice)
}

// rescue saves a backup next to the data directory, or else in the temporary directory, and
// returns its path. It avoids the data directory, which may be about to be deleted or mounted over.
func (s *Server) rescue(ctx context.Context) (path string, err error) {
	for _, parent := range []string{filepath.Dir(s.data.path), os.TempDir()} {
		var dir string
		if dir, err = os.MkdirTemp(parent, "orrery-rescue-"); err != nil {
			continue
		}
		path = filepath.Join(dir, "backup.db")
		if err = s.machine.RescueBackup(ctx, path, time.Now(), s.cfg.Version); err == nil {
			return path, nil
		}
		_ = os.RemoveAll(dir)
	}
	return "", err
}

// checkMounted refuses to create a node in dir if /etc/fstab puts dir on a volume that is not
// mounted. An empty mount point is otherwise indistinguishable from a new data directory.
func checkMounted(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, "node.json")); !errors.Is(err, os.ErrNotExist) {
		return nil //nolint:nilerr // openDataDir reports an unreadable directory
	}
	configured, _ := os.ReadFile("/etc/fstab")
	mounted, _ := os.ReadFile("/proc/self/mounts")
	if point := missingMount(dir, string(configured), string(mounted)); point != "" {
		return fmt.Errorf("the data directory %s has no data, and the volume that /etc/fstab lists for %s is not mounted; mount it and start the node again, or remove that line from /etc/fstab to start a new, empty node", dir, point)
	}
	return nil
}

// missingMount returns a mount point at or above dir that is configured but not mounted, or "".
// Both tables have the format of fstab(5). If mounted is empty, nothing is known to be missing.
func missingMount(dir, configured, mounted string) string {
	if mounted == "" {
		return ""
	}
	dir, present := resolveLinks(dir), mountPoints(mounted)
	for _, point := range mountPoints(configured) {
		if point = resolveLinks(point); strings.HasPrefix(dir+"/", point+"/") && !slices.Contains(present, point) {
			return point
		}
	}
	return ""
}

func mountPoints(table string) (points []string) {
	for line := range strings.Lines(table) {
		if f := strings.Fields(line); len(f) > 1 && !strings.HasPrefix(f[0], "#") && filepath.IsAbs(f[1]) {
			points = append(points, filepath.Clean(strings.ReplaceAll(f[1], `\040`, " ")))
		}
	}
	return points
}

// resolveLinks resolves the symbolic links in the part of an absolute path that exists.
func resolveLinks(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolveLinks(parent), filepath.Base(path))
	}
	return path
}
