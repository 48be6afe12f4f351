package fsm

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
)

func tableNamed(t *testing.T, name string) *tableSpec {
	t.Helper()
	for i := range tableSpecs {
		if tableSpecs[i].name == name {
			return &tableSpecs[i]
		}
	}
	t.Fatalf("there is no kind of rows named %s", name)
	return nil
}

// TestTableSpecs proves that the table of kinds leaves nothing out: no table of the schema, no
// column of its key, and no rows of the state.
func TestTableSpecs(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	special := []string{"meta", "feed", "requests"} // the hash is over each of them
	partOfJobs := []string{"segments", "young"}
	tables := func(version int) (names []string) {
		t.Helper()
		objects, err := expectedObjects(t.Context(), schema.Migrations(), version)
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range objects {
			if o.kind == "table" && !slices.Contains(special, o.name) && !slices.Contains(partOfJobs, o.name) {
				names = append(names, o.name)
			}
		}
		return names
	}
	for version := 1; version <= schema.Newest; version++ {
		var want []string
		for i := range tableSpecs {
			if tableSpecs[i].sinceVersion <= version {
				want = append(want, tableSpecs[i].name)
			}
		}
		slices.Sort(want)
		if got := tables(version); !slices.Equal(got, want) {
			t.Errorf("version %d of the schema has the tables %q, and there are the kinds %q", version, got, want)
		}
		if n := len(replicatedRowQueries(version)); n != len(want)+len(special) {
			t.Errorf("in version %d the hash is over %d tables", version, n)
		}
	}
	b.mustApply(&command.Migrate{To: schema.Newest})
	for i := range tableSpecs {
		k := &tableSpecs[i]
		var key []string
		err := b.m.store.eachRow(t.Context(), "SELECT name FROM pragma_table_info('"+k.name+"') WHERE pk > 0 ORDER BY pk", func(r resultRow) error {
			key = append(key, "")
			return r.Scan(&key[len(key)-1])
		})
		if err != nil || strings.Join(key, ", ") != k.keyColumns {
			t.Errorf("the key of %s is %q, and the kind says %q; %v", k.name, key, k.keyColumns, err)
		}
		if b.m.state.tables[i].spec() != k {
			t.Errorf("the rows of %s are at another place than their kind", k.name)
		}
	}
	// Every table in the state belongs to a kind. Otherwise it would be nil, or never flushed.
	state := reflect.ValueOf(b.m.state).Elem()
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
	if found != len(tableSpecs) {
		t.Errorf("there are %d kinds, but the state has %d tables", len(tableSpecs), found)
	}
}
