package plantest

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

var updateGolden = flag.Bool("update", false, "rewrite the golden files")

const goldenPath = "testdata/plans.txt"

// Query is a SQL statement with a description.
type Query struct{ Name, SQL string }

// OpenDB returns an empty database with the newest schema. It is closed when the test ends.
func OpenDB(t testing.TB) *database.DB {
	t.Helper()
	db, err := database.Open(t.Context(), filepath.Join(t.TempDir(), "state.db"), schema.Migrations())
	testenv.NoError(t, err)
	t.Cleanup(db.Close)

	migrate := database.WriteOptions{MigrateToVersion: schema.NewestSupportedVersion}
	testenv.NoError(t, db.Write(migrate, func(*database.Tx) error { return nil }))
	return db
}

// CheckQueryPlans fails the test if a query sorts its results, or if the plans differ from testdata/plans.txt.
func CheckQueryPlans(t *testing.T, queries []Query) {
	t.Helper()
	db := OpenDB(t)
	var plans strings.Builder
	for _, query := range queries {
		fmt.Fprintf(&plans, "%s\n", query.Name)
		args := make([]any, strings.Count(query.SQL, "?"))
		for i := range args {
			args[i] = 1
		}

		err := db.QueryRows(t.Context(), "EXPLAIN QUERY PLAN "+query.SQL, args, func(r database.RowScanner) (bool, error) {
			var step string
			err := r.Scan(new(int), new(int), new(int), &step)
			fmt.Fprintf(&plans, "\t%s\n", step)
			if strings.Contains(step, "TEMP B-TREE") {
				t.Errorf("query %q needs a temporary sort: %s", query.Name, step)
			}
			return true, err
		})
		if err != nil {
			t.Fatalf("%s: %v", query.SQL, err)
		}
	}

	if *updateGolden {
		testenv.NoError(t, os.WriteFile(goldenPath, []byte(plans.String()), 0o600))
	}

	want, err := os.ReadFile(goldenPath)
	testenv.NoError(t, err)
	if plans.String() != string(want) {
		t.Errorf("query plans differ from testdata/plans.txt; got:\n%s", plans.String())
	}
}
