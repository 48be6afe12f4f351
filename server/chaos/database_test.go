//go:build linux

package chaos

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	_ "modernc.org/sqlite"
)

// openDatabase opens the database in a node's data directory read-only.
func openDatabase(data string) (*sql.DB, error) {
	current, err := os.ReadFile(filepath.Join(data, "db", "CURRENT"))
	if err != nil {
		return nil, err
	}
	return sql.Open("sqlite", "file:"+filepath.Join(data, "db", strings.TrimSpace(string(current)), "state.db")+"?mode=ro")
}

// slowestCopyRate is in bytes per second. When the workloads and a backup saturate two cores, copying and
// verifying a database is about twice as fast.
const slowestCopyRate = 2 << 20

// timeToCopyDatabase returns how long a node may take to install a copy of the cluster's largest database.
func (c *cluster) timeToCopyDatabase() time.Duration {
	var largest int64
	for _, n := range c.nodes {
		files, _ := filepath.Glob(filepath.Join(n.dataDir(), "db", "gen-*", "state.db"))
		for _, file := range files {
			if info, err := os.Stat(file); err == nil {
				largest = max(largest, info.Size())
			}
		}
	}
	return time.Duration(largest/slowestCopyRate) * time.Second
}

// checkDatabase runs SQLite's integrity check on the database of a stopped node.
func checkDatabase(ctx context.Context, data string) error {
	db, err := openDatabase(data)
	if err != nil {
		return err
	}
	defer db.Close()
	var result string
	if err := db.QueryRowContext(ctx, "PRAGMA integrity_check").Scan(&result); err != nil {
		return err
	}
	if result != "ok" {
		return fmt.Errorf("integrity_check in %s: %s", data, result)
	}
	return nil
}

// saveDatabases copies the nodes' databases into the history directory for debugging. A hash
// mismatch alone does not show which rows differ.
func (ha *harness) saveDatabases(ctx context.Context) {
	for _, n := range ha.nodes {
		db, err := openDatabase(n.dataDir())
		if err == nil {
			_, err = db.ExecContext(ctx, "VACUUM INTO ?", filepath.Join(ha.workDir, n.name+".db"))
			err = errors.Join(err, db.Close())
		}
		if err != nil {
			ha.logf("could not save the database of %s: %v", n.name, err)
		}
	}
}
