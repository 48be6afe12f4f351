package database

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// quarantinePrefix is the name prefix of directories that hold quarantined databases.
const quarantinePrefix = "quarantine-"

// Quarantine moves the database in dir to a new subdirectory and returns the subdirectory's path.
// It returns "" if there is nothing to move. The database must be closed. If a crash interrupts
// Quarantine, it is safe to call it again.
//
// The next call to Open creates an empty database. If the Raft log has any entries, the caller must
// then fetch the database's contents from another node.
func Quarantine(dir string) (path string, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("quarantine the database: %w", err)
	}

	var toMove []string
	lastNumber := 0
	for _, e := range entries {
		name := e.Name()
		lastNumber = max(lastNumber, quarantineNumber(name))
		if strings.HasPrefix(name, CurrentFileName) || parseGeneration(name) > 0 {
			toMove = append(toMove, name)
		}
	}
	if len(toMove) == 0 {
		return "", nil
	}

	path = filepath.Join(dir, quarantinePrefix+strconv.Itoa(lastNumber+1))
	if err := os.Mkdir(path, 0o700); err != nil {
		return "", fmt.Errorf("quarantine the database: %w", err)
	}

	// The order matters: "CURRENT" sorts before "gen-N", so it is moved first. If the process
	// crashes midway, the generation directories that remain have no CURRENT file pointing to them,
	// and the node cannot mistake one of them for the current database.
	for _, name := range toMove {
		if err := os.Rename(filepath.Join(dir, name), filepath.Join(path, name)); err != nil {
			return "", fmt.Errorf("quarantine the database: %w", err)
		}
		if err := errors.Join(SyncPath(path), SyncPath(dir)); err != nil {
			return "", fmt.Errorf("quarantine the database: %w", err)
		}
	}
	return path, nil
}

// quarantineNumber returns N for "quarantine-N", and 0 for any other name.
func quarantineNumber(name string) int { return numberAfter(quarantinePrefix, name) }

// LatestQuarantine returns the path of the most recently quarantined database directory in dir, or
// "" if there is none. The path can be used as fsm.Config.Dir.
func LatestQuarantine(dir string) string {
	entries, _ := os.ReadDir(dir)
	lastNumber := 0
	for _, e := range entries {
		lastNumber = max(lastNumber, quarantineNumber(e.Name()))
	}
	if lastNumber == 0 {
		return ""
	}
	return filepath.Join(dir, quarantinePrefix+strconv.Itoa(lastNumber))
}

// PruneQuarantine deletes the quarantined databases in dir except the first and the latest, so that
// repeated failures cannot fill the disk. It logs each deletion and each error.
//
// Call it only after the node has caught up with a leader. Until then, any of the quarantined
// databases may be the last good copy of the data.
func PruneQuarantine(ctx context.Context, dir string, log *slog.Logger) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		log.WarnContext(ctx, "cannot list quarantined databases", obs.Err(err))
		return
	}

	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return quarantineNumber(e.Name()) == 0 })
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return quarantineNumber(a.Name()) - quarantineNumber(b.Name()) })

	for i := 1; i < len(entries)-1; i++ {
		path := filepath.Join(dir, entries[i].Name())
		if err := os.RemoveAll(path); err != nil {
			log.WarnContext(ctx, "cannot delete a quarantined database", obs.Path(path), obs.Err(err))
			continue
		}
		log.WarnContext(ctx, "deleted a quarantined database; only the first and the latest are kept", obs.Path(path))
	}
}
