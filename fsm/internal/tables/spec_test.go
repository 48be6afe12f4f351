package tables

import (
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/plantest"
)

func tableSpecNamed(t *testing.T, name string) *Spec {
	t.Helper()
	for i := range Specs {
		if Specs[i].Name == name {
			return &Specs[i]
		}
	}
	t.Fatalf("Specs has no table named %s", name)
	return nil
}

// TestSpecsMatchSchemaAndSet checks that each Spec lists its table's primary key and initializes
// one field of Set.
func TestSpecsMatchSchemaAndSet(t *testing.T) {
	t.Parallel()
	db := plantest.OpenDB(t)
	set, err := Load(t.Context(), db, Config{})
	if err != nil {
		t.Fatal(err)
	}
	for i := range Specs {
		s := &Specs[i]
		var key []string
		err := db.ForEachRow(t.Context(), "SELECT name FROM pragma_table_info('"+s.Name+"') WHERE pk > 0 ORDER BY pk", func(r database.RowScanner) error {
			key = append(key, "")
			return r.Scan(&key[len(key)-1])
		})
		if err != nil || strings.Join(key, ", ") != s.KeyColumns {
			t.Errorf("table %s has the primary key %q, but its Spec lists %q (error: %v)", s.Name, key, s.KeyColumns, err)
		}
		if set.allTables[i].spec() != s {
			t.Errorf("table %s has different positions in allTables and Specs", s.Name)
		}
	}
	// Every table in Set must have a Spec. Otherwise it would be nil or never flushed.
	state := reflect.ValueOf(set).Elem()
	found := 0
	for field, value := range state.Fields() {
		if !field.Type.Implements(reflect.TypeFor[stateTable]()) && !strings.Contains(field.Type.String(), "rowcache.") {
			continue
		}
		found++
		if value.IsZero() {
			t.Errorf("no Spec initializes Set.%s", field.Name)
		}
	}
	if found != len(set.allTables) {
		t.Errorf("%d tables are flushed, but Set has %d", len(set.allTables), found)
	}
}
