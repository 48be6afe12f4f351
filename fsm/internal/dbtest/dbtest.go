package dbtest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// CreateEmpty creates an empty database with the newest schema in dir. It does nothing
// if dir already has a database.
//
// Running the migrations takes longer than many tests do. CreateEmpty therefore runs
// them only once per process, and copies the resulting file on each call.
func CreateEmpty(t testing.TB, dir string) {
	t.Helper()
	current := filepath.Join(dir, database.CurrentFileName)
	if _, err := os.Stat(current); err == nil {
		return
	}

	content, err := emptyDatabaseBytes()
	testenv.NoError(t, err)

	generation := database.Generation{DataDir: dir, Number: 1}
	err = errors.Join(
		os.MkdirAll(filepath.Dir(generation.DatabasePath()), 0o700),
		os.WriteFile(generation.DatabasePath(), content, 0o600),
		os.WriteFile(current, []byte(generation.DirName()+"\n"), 0o600),
	)
	testenv.NoError(t, err)
}

// emptyDatabaseBytes returns the content of an empty database file with the newest schema.
var emptyDatabaseBytes = sync.OnceValues(func() ([]byte, error) {
	dir, err := os.MkdirTemp("", "orrery-dbtest-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()

	db, err := database.Open(context.Background(), filepath.Join(dir, database.FileName), schema.Migrations())
	if err != nil {
		return nil, err
	}
	migrate := database.WriteOptions{MigrateToVersion: schema.NewestSupportedVersion}
	err = db.Write(migrate, func(*database.Tx) error { return nil })
	db.Close() // moves the write-ahead log into the file
	if err != nil {
		return nil, err
	}
	return os.ReadFile(db.Path)
})
