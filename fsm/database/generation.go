package database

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
	durable "github.com/orrery-io/orrery/internal/shared/atomicfs"
)

// Generation is one database in the data directory, stored at gen-N/state.db. The file CURRENT
// contains the name of the generation in use.
type Generation struct {
	DataDir              string
	Number               int
	currentFileUnwritten bool // CURRENT has not been written yet
}

const (
	CurrentFileName  = "CURRENT"
	FileName         = "state.db"
	GenerationPrefix = "gen-"
)

// DirName returns the name of the generation's directory.
func (g Generation) DirName() string { return GenerationPrefix + strconv.Itoa(g.Number) }

// DatabasePath returns the path of the database file.
func (g Generation) DatabasePath() string { return filepath.Join(g.DataDir, g.DirName(), FileName) }

// CurrentGeneration returns the generation that is in use in dir. If dir has no generation yet,
// CurrentGeneration creates the directory for generation 1 and returns that generation.
func CurrentGeneration(dir string) (Generation, error) {
	if err := durable.MkdirAll(dir); err != nil {
		return Generation{}, job.Errorf(job.Unavailable, "data_unreadable",
			"cannot create the directory %s (%s); make the data directory writable for the user that runs this node, "+
				"and move any file with that name elsewhere", dir, PathErrorReason(err))
	}

	g, err := FindCurrentGeneration(dir)
	if err == nil && g.currentFileUnwritten {
		err = durable.MkdirAll(filepath.Join(dir, g.DirName()))
	}
	return g, err
}

// FindCurrentGeneration is like CurrentGeneration, but creates no directories.
func FindCurrentGeneration(dir string) (Generation, error) {
	g := Generation{DataDir: dir}
	found, err := g.listGenerationNumbers()
	if err != nil {
		return g, err
	}

	currentFile := filepath.Join(dir, CurrentFileName)
	current, err := os.ReadFile(currentFile)
	if errors.Is(err, fs.ErrNotExist) {
		// A new data directory has no CURRENT file until FinishStartup writes it, and at most generation 1.
		// Any later generation shows that the file existed and has been lost.
		hasLaterGeneration := slices.ContainsFunc(found, func(number int) bool { return number != 1 })
		if hasLaterGeneration {
			return g, g.errBadCurrentFile(found, "current_missing", "the file %s is missing", currentFile)
		}
		g.Number = 1
		g.currentFileUnwritten = true
		return g, nil
	}
	if err != nil {
		return g, job.Errorf(job.Unavailable, "data_unreadable",
			"cannot read the file %s (%s); make the data directory readable for the user that runs this node",
			currentFile, PathErrorReason(err))
	}

	g.Number = parseGeneration(strings.TrimSpace(string(current)))
	if g.Number == 0 {
		return g, g.errBadCurrentFile(found, "current_damaged",
			"the file %s contains %.40q instead of the name of a gen- directory", currentFile, current)
	}
	if _, err := os.Stat(g.DatabasePath()); errors.Is(err, fs.ErrNotExist) {
		return g, g.errBadCurrentFile(found, "database_missing", "the database %s is missing", g.DatabasePath())
	}
	return g, nil
}

// errBadCurrentFile returns the error for a CURRENT file that does not point to a
// database. The slice lists the existing generation numbers in ascending order.
//
// The advice is to point CURRENT at the newest generation that contains a database file. If there
// is no such generation, the database is lost.
func (g Generation) errBadCurrentFile(found []int, code, format string, args ...any) error {
	for _, number := range slices.Backward(found) {
		candidate := Generation{DataDir: g.DataDir, Number: number}
		if _, err := os.Stat(candidate.DatabasePath()); err == nil {
			return job.Errorf(job.Unavailable, code, "%s; write the text %s into the file %s and try again",
				fmt.Sprintf(format, args...), candidate.DirName(), filepath.Join(g.DataDir, CurrentFileName))
		}
	}
	return errLost(code, format, args...)
}

// listGenerationNumbers returns the numbers of the gen-N directories in ascending order.
func (g Generation) listGenerationNumbers() ([]int, error) {
	entries, err := os.ReadDir(g.DataDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, job.Errorf(job.Unavailable, "data_unreadable",
			"cannot read the directory %s (%s); make it readable for the user that runs this node", g.DataDir, PathErrorReason(err))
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

// parseGeneration returns N for "gen-N", and 0 for any other name.
func parseGeneration(name string) int { return numberAfter(GenerationPrefix, name) }

// removeOtherGenerations deletes the generations that an interrupted snapshot installation left
// behind. Call it after g has been opened.
func (g Generation) removeOtherGenerations() error {
	found, err := g.listGenerationNumbers()
	if err != nil {
		return err
	}

	for _, n := range found {
		if n == g.Number {
			continue
		}
		if err := (Generation{DataDir: g.DataDir, Number: n}).Remove(); err != nil {
			return err
		}
	}
	return nil
}

// MoveIntoNextGeneration moves a database file into the next generation's directory and returns
// that generation. The new generation is not used until MakeCurrent is called.
func (g Generation) MoveIntoNextGeneration(file string) (Generation, error) {
	next := Generation{DataDir: g.DataDir, Number: g.Number + 1}
	dir := filepath.Join(next.DataDir, next.DirName())
	if err := os.RemoveAll(dir); err != nil {
		return next, err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return next, err
	}

	if err := os.Rename(file, next.DatabasePath()); err != nil {
		return next, err
	}
	return next, errors.Join(SyncPath(next.DatabasePath()), SyncPath(dir), SyncPath(next.DataDir))
}

// MakeCurrent atomically and durably makes g the generation in use.
func (g *Generation) MakeCurrent() error {
	g.currentFileUnwritten = false
	return durable.WriteFile(filepath.Join(g.DataDir, CurrentFileName), []byte(g.DirName()+"\n"))
}

// corruptMarkerFile is the name of a marker file in a generation's directory. The marker means that
// the database was already corrupt when it arrived as a snapshot.
const corruptMarkerFile = "CORRUPT"

func (g Generation) corruptMarkerPath() string {
	return filepath.Join(g.DataDir, g.DirName(), corruptMarkerFile)
}

// RequiredFiles returns the files that must not be deleted while the generation is in use.
func (g Generation) RequiredFiles() []string {
	db := g.DatabasePath()
	return []string{db, db + "-wal", db + "-shm", filepath.Join(g.DataDir, CurrentFileName)}
}

// CheckCurrentFile returns an error if the CURRENT file is missing although the database has data.
// The parameter "empty" must be true if no log entries have been applied to the database.
func (g Generation) CheckCurrentFile(empty bool) error {
	if !g.currentFileUnwritten || empty {
		return nil
	}
	return g.errBadCurrentFile([]int{g.Number}, "current_missing",
		"the file %s/%s is missing, but a database exists", g.DataDir, CurrentFileName)
}

// FinishStartup completes the setup of the data directory. Call it after opening the generation's
// database and calling CheckCurrentFile.
//
// In a new data directory, FinishStartup writes the CURRENT file. In an existing directory, it
// removes the generations that an interrupted snapshot installation left behind.
func (g *Generation) FinishStartup() error {
	if !g.currentFileUnwritten {
		return g.removeOtherGenerations()
	}
	if err := g.MakeCurrent(); err != nil {
		return fmt.Errorf("write %s: %w", CurrentFileName, err)
	}
	return nil
}

// Remove deletes a generation that is not in use.
func (g Generation) Remove() error {
	if err := os.RemoveAll(filepath.Join(g.DataDir, g.DirName())); err != nil {
		return fmt.Errorf("remove old generation: %w", err)
	}
	return nil
}

// CreateFirstGeneration creates the directory of the first generation in dir. The caller stores a database
// at DatabasePath and then calls MakeCurrent.
func CreateFirstGeneration(dir string) (Generation, error) {
	g := Generation{DataDir: dir, Number: 1}
	return g, os.MkdirAll(filepath.Join(dir, g.DirName()), 0o700)
}

// MarkCorrupt durably records that the database was already corrupt when it arrived as a snapshot.
func (g Generation) MarkCorrupt() error { return durable.WriteFile(g.corruptMarkerPath(), nil) }

// IsMarkedCorrupt reports whether MarkCorrupt has been called and the mark has not been cleared.
func (g Generation) IsMarkedCorrupt() bool {
	_, err := os.Stat(g.corruptMarkerPath())
	return err == nil
}

// ClearCorruptMark removes the mark set by MarkCorrupt. It returns false if the mark could not be
// removed.
func (g Generation) ClearCorruptMark() bool {
	err := os.Remove(g.corruptMarkerPath())
	return err == nil || errors.Is(err, fs.ErrNotExist)
}

// numberAfter returns the positive number that follows prefix in name, or 0.
func numberAfter(prefix, name string) int {
	// Formatting the number again rejects a missing prefix and spellings such as "01" or "+1".
	n, _ := strconv.Atoi(strings.TrimPrefix(name, prefix))
	if n > 0 && name == prefix+strconv.Itoa(n) {
		return n
	}
	return 0
}
