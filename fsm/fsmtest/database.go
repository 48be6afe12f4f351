package fsmtest

import (
	"testing"

	"github.com/orrery-io/orrery/fsm/internal/dbtest"
)

// CreateMigratedDatabase creates an empty database with the newest schema in dir, unless dir already
// has one. It is much faster than letting fsm.Open create the schema.
func CreateMigratedDatabase(t testing.TB, dir string) {
	t.Helper()
	dbtest.CreateEmpty(t, dir)
}
