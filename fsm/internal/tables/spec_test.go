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
	t.Fatalf("there is no table %s", name)
	return nil
}

// TestSpecsMatchSchemaAndSet checks that every Spec has its table's primary key and creates one field of Set.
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
		err := db.ForEachRow(t.Context(), "SELECT name FROM pragma_table_info('"+s.Name+"') WHERE pk > 0 ORDER BY pk", func(r database.Row) error {
			key = append(key, "")
			return r.Scan(&key[len(key)-1])
		})
		if err != nil || strings.Join(key, ", ") != s.KeyColumns {
			t.Errorf("the key of %s is %q, and the kind says %q; %v", s.Name, key, s.KeyColumns, err)
		}
		if set.allTables[i].spec() != s {
			t.Errorf("the rows of %s are at another place than their kind", s.Name)
		}
	}
	// Every table in the state belongs to a kind. Otherwise it would be nil, or never flushed.
	state := reflect.ValueOf(set).Elem()
	found := 0
	for field, value := range state.Fields() {
		if !field.Type.Implements(reflect.TypeFor[stateTable]()) && !strings.Contains(field.Type.String(), "rowcache.") {
			continue
		}
		found++
		if value.IsZero() {
			t.Errorf("no kind creates the table state.%s", field.Name)
		}
	}
	if found != len(Specs) {
		t.Errorf("there are %d kinds, but the state has %d tables", len(Specs), found)
	}
}
