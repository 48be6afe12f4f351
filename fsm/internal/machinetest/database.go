package machinetest

import (
	"database/sql"
	"os"
	"path/filepath"
	"testing"

	"github.com/orrery-io/orrery/fsm/database"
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
	if err := h.Live().DB.ScanPool.QueryRowContext(h.T.Context(), query).Scan(&n); err != nil {
		h.T.Fatal(err)
	}
	return n
}

// ExecSQLOnFile runs SQL on a database that no machine has open.
func ExecSQLOnFile(t *testing.T, path, query string) {
	t.Helper()
	db, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.ExecContext(t.Context(), query); err != nil {
		t.Fatal(err)
	}
}

func FirstGenerationDBPath(dir string) string { return filepath.Join(dir, "gen-1", database.FileName) }

func WriteFile(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}
