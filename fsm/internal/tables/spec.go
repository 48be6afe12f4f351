package tables

import (
	"strings"

	"github.com/orrery-io/orrery/internal/gate"
)

// Spec describes a SQLite table. Its columns are comma-separated lists.
type Spec struct {
	Name, KeyColumns string
	// indexColumns are derived from the document, which is in the last column.
	indexColumns string
}

// addedInSchemaVersion lists the tables that the first schema does not have.
var addedInSchemaVersion = map[string]int{"declarations": gate.Declarations}

// Specs returns the tables of a schema version that hold one document for each key.
func Specs(version int) (specs []Spec) {
	for _, t := range newSet(nil, Config{}).tables {
		if t.KeyColumns != "" && addedInSchemaVersion[t.Name] <= version {
			specs = append(specs, t.Spec)
		}
	}
	return specs
}

func (s Spec) columns() string {
	if s.indexColumns == "" {
		return s.KeyColumns + ", doc"
	}
	return s.KeyColumns + ", " + s.indexColumns + ", doc"
}

// SelectAllSQL returns a query for all rows in key order.
func (s Spec) SelectAllSQL() string {
	return "SELECT " + s.columns() + " FROM " + s.Name + " ORDER BY " + s.KeyColumns
}

func (s Spec) putSQL() string {
	columns := s.columns()
	return "INSERT OR REPLACE INTO " + s.Name + " (" + columns + ") VALUES (?" +
		strings.Repeat(", ?", strings.Count(columns, ",")) + ")"
}

// byKeySQL completes a SELECT or DELETE of one row.
func (s Spec) byKeySQL(verb string) string {
	return verb + " FROM " + s.Name + " WHERE " + strings.ReplaceAll(s.KeyColumns, ",", " = ? AND") + " = ?"
}
