package machinetest

import (
	"database/sql"
	"os"
	"path/filepath"
	"testing"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func MustExecSQL(t *testing.T, db *sql.DB, query string, args ...any) {
	t.Helper()
	if _, err := db.ExecContext(t.Context(), query, args...); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
}

// SelectNumber flushes and runs a query that returns one number.
func (h *Harness) SelectNumber(query string) (n int) {
	h.T.Helper()
	h.Flush()
	testenv.NoError(h.T, h.Live().DB.ScanPool.QueryRowContext(h.T.Context(), query).Scan(&n))
	return n
}

// ExecSQLOnFile runs SQL on a database that no machine has open.
func ExecSQLOnFile(t *testing.T, path, query string) {
	t.Helper()
	db, err := sql.Open("sqlite", path)
	testenv.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), query)
	testenv.NoError(t, err)
}

func FirstGenerationDBPath(dir string) string { return filepath.Join(dir, "gen-1", database.FileName) }

func WriteFile(t *testing.T, path, content string) {
	t.Helper()
	testenv.NoError(t, os.WriteFile(path, []byte(content), 0o600))
}
