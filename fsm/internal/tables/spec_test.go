package tables

import (
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/plantest"
	"github.com/orrery-io/orrery/fsm/schema"
)

func tableSpecNamed(t *testing.T, name string) Spec {
	t.Helper()
	for _, s := range Specs(schema.NewestSupportedVersion) {
		if s.Name == name {
			return s
		}
	}
	t.Fatalf("Specs has no table named %s", name)
	return Spec{}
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
	for _, s := range Specs(schema.NewestSupportedVersion) {
		var key []string
		err := db.ForEachRow(t.Context(), "SELECT name FROM pragma_table_info('"+s.Name+"') WHERE pk > 0 ORDER BY pk", func(r database.RowScanner) error {
			key = append(key, "")
			return r.Scan(&key[len(key)-1])
		})
		if err != nil || strings.Join(key, ", ") != s.KeyColumns {
			t.Errorf("table %s has the primary key %q, but its Spec lists %q (error: %v)", s.Name, key, s.KeyColumns, err)
		}
	}
	// Every table in Set must have a Spec. Otherwise it would be nil or never flushed.
	state := reflect.ValueOf(set).Elem()
	found := 0
	for field, value := range state.Fields() {
		if !strings.Contains(field.Type.String(), "Table") {
			continue
		}
		found++
		if value.IsZero() {
			t.Errorf("no Spec initializes Set.%s", field.Name)
		}
	}
	if found != len(set.tables) {
		t.Errorf("%d tables are flushed, but Set has %d", len(set.tables), found)
	}
}
