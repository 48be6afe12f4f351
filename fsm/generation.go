package fsm

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	durable "github.com/orrery-io/orrery/internal/atomicfs"
	"github.com/orrery-io/orrery/internal/remedy"
)

// generation is the folder with the databases: gen-N/state.db, and CURRENT that
// names the generation in use. A received snapshot becomes the next generation,
// and CURRENT is renamed over atomically. Renaming the file itself would put it
// beside the old one's -wal, and SQLite would show the old content.
type generation struct {
	dir         string
	number      int
	uncommitted bool // CURRENT has not been written yet
}

const (
	currentFile      = "CURRENT"
	databaseFile     = "state.db"
	generationPrefix = "gen-"
)

func (g generation) name() string { return generationPrefix + strconv.Itoa(g.number) }
func (g generation) path() string { return filepath.Join(g.dir, g.name(), databaseFile) }

// openCurrentGeneration finds the generation in use, or prepares the first one in an
// empty folder.
func openCurrentGeneration(folder string) (generation, error) {
	g := generation{dir: folder}
	if err := durable.MkdirAll(folder); err != nil {
		return g, job.Errorf(job.Unavailable, "data_unreadable",
			"the directory %s cannot be created (%s); make the data directory writable for the user that runs this node, and move aside any file of that name", folder, pathErrorReason(err))
	}
	found, err := g.listNumbers()
	if err != nil {
		return g, err
	}
	current, err := os.ReadFile(filepath.Join(folder, currentFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if len(found) > 1 || len(found) == 1 && found[0] != 1 {
			return g, job.Errorf(job.Unavailable, "current_missing",
				"the file %s is missing; %s", filepath.Join(folder, currentFile), g.currentRemedy(found))
		}
		g.number, g.uncommitted = 1, true
		return g, durable.MkdirAll(filepath.Join(folder, g.name()))
	case err != nil:
		return g, job.Errorf(job.Unavailable, "data_unreadable",
			"the file %s cannot be read (%s); make the data folder readable for the user that runs this node", filepath.Join(folder, currentFile), pathErrorReason(err))
	}
	if g.number = parseGeneration(strings.TrimSpace(string(current))); g.number == 0 {
		return g, job.Errorf(job.Unavailable, "current_damaged",
			"the file %s holds %.40q instead of the name of a gen- directory; %s", filepath.Join(folder, currentFile), current, g.currentRemedy(found))
	}
	if _, err := os.Stat(g.path()); errors.Is(err, fs.ErrNotExist) {
		return g, job.Errorf(job.Unavailable, "database_missing",
			"the database %s is missing; %s", g.path(), g.currentRemedy(found))
	}
	return g, nil
}

// currentRemedy returns the advice for a CURRENT file that names no database: point it to the
// newest generation that has one.
func (g generation) currentRemedy(found []int) string {
	for _, g.number = range slices.Backward(found) {
		if _, err := os.Stat(g.path()); err == nil {
			return fmt.Sprintf("write %s into %s and try again", g.name(), filepath.Join(g.dir, currentFile))
		}
	}
	return remedy.LostDatabase
}

// listNumbers returns the numbers of the gen- folders.
func (g generation) listNumbers() ([]int, error) {
	entries, err := os.ReadDir(g.dir)
	if err != nil {
		return nil, job.Errorf(job.Unavailable, "data_unreadable",
			"the folder %s cannot be read (%s); make it readable for the user that runs this node", g.dir, pathErrorReason(err))
	}
	var found []int
	for _, e := range entries {
		if n := parseGeneration(e.Name()); n > 0 && e.IsDir() {
			found = append(found, n)
		}
	}
	slices.Sort(found)
	return found, nil
}

// parseGeneration is N for "gen-N", 0 for everything else.
func parseGeneration(name string) int {
	text, ok := strings.CutPrefix(name, generationPrefix)
	n, err := strconv.Atoi(text)
	if !ok || err != nil || n < 1 || strconv.Itoa(n) != text {
		return 0
	}
	return n
}

// removeLeftovers deletes what an interrupted Install left. The one in use has been opened.
func (g generation) removeLeftovers() error {
	found, err := g.listNumbers()
	if err != nil {
		return err
	}
	return g.removeOthers(found)
}

func (g generation) removeOthers(found []int) error {
	for _, n := range found {
		if n == g.number {
			continue
		}
		if err := os.RemoveAll(filepath.Join(g.dir, generationPrefix+strconv.Itoa(n))); err != nil {
			return fmt.Errorf("remove old generation: %w", err)
		}
	}
	return nil
}

// adopt moves a database file into the next generation, and returns that. It is
// not in use before commit.
func (g generation) adopt(file string) (generation, error) {
	next := generation{dir: g.dir, number: g.number + 1}
	folder := filepath.Join(next.dir, next.name())
	if err := os.RemoveAll(folder); err != nil {
		return next, err
	}
	if err := os.Mkdir(folder, 0o700); err != nil {
		return next, err
	}
	if err := os.Rename(file, next.path()); err != nil {
		return next, err
	}
	return next, errors.Join(syncPath(next.path()), syncPath(folder), syncPath(next.dir))
}

// commit makes g the generation in use, whatever happens afterwards.
func (g *generation) commit() error {
	current := filepath.Join(g.dir, currentFile)
	f, err := os.OpenFile(current+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(g.name() + "\n")
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(current+".new", current); err != nil {
		return err
	}
	g.uncommitted = false
	return syncPath(g.dir)
}

// syncPath flushes a file or folder to the disk.
func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// pinFiles adds the files of the generation in use to Config.Pins.
func (m *Machine) pinFiles() {
	db := m.dir.path()
	m.cfg.Pins.Set("database", db, db+"-wal", db+"-shm", filepath.Join(m.dir.dir, currentFile))
}

// unpinFiles must be called before the generation in use changes.
func (m *Machine) unpinFiles() { m.cfg.Pins.Set("database") }
