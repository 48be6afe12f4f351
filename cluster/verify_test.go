package cluster

import (
	"database/sql"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
)

// TestVerify_fault: a column that is in no hash is wrong on one node, which is named and resynchronizes.
func TestVerify_fault(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newDBCluster(t, 3, 0, nil)
		c.record(t, 0, "1")
		c.equal(t)
		db, err := sql.Open("sqlite", filepath.Join(c.dirs[1], "db", "gen-1", "state.db")+"?_pragma=busy_timeout(10000)")
		check(t, err)
		_, err = db.ExecContext(t.Context(), "UPDATE jobs SET tags = '|red|'")
		check(t, errors.Join(err, db.Close()))
		v, err := c.node(0).Verify(t.Context())
		check(t, err)
		if v.Equal || len(v.Hashes) != 2 || len(v.Missing) > 0 || !strings.Contains(v.Faults["n2"], "column tags") {
			t.Errorf("%+v", v)
		}
		c.awaitResync(t, 1)
	})
}
