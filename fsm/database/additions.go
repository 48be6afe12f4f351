package database

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/fsm/schema"
)

// SQLite tools add objects to a node's database. An addition is an object that cannot change or
// reject Orrery's rows: an ordinary table with its indexes, a view, or an index that is not unique.
//
// A node keeps added tables and views, but drops statistics and indexes that could change its query
// plans. Backups contain no additions, so a restore can insist on the exact schema.

// sequenceTable is the table that SQLite creates for the first AUTOINCREMENT column. It cannot be
// dropped, and it has no effect on Orrery's tables.
var sequenceTable = schemaObject{"table", "sqlite_sequence", "sqlite_sequence", "CREATE TABLE sqlite_sequence(name,seq)"}

// ownNames is the set of object names that Orrery uses in any schema version or in backups.
type ownNames map[string]bool

func listOwnNames(ctx context.Context, migrations []schema.Migration) ownNames {
	own := ownNames{"backup": true}
	for _, m := range migrations {
		// A migration that fails creates no objects.
		objects, _ := ExpectedSchemaObjects(context.WithoutCancel(ctx), migrations, m.Version)
		for _, o := range objects {
			own[o.Name] = true
		}
	}
	return own
}

// isAddition relies on SQLite, which normalizes the first words of a stored CREATE statement.
func (own ownNames) isAddition(o schemaObject) bool {
	if own[o.Name] {
		return false
	}
	switch o.Kind {
	case "table":
		return strings.HasPrefix(o.sql, "CREATE TABLE ")
	case "index":
		return strings.HasPrefix(o.sql, "CREATE INDEX ") || !own[o.table]
	}
	return o.Kind == "view"
}

func (own ownNames) affectsPlans(o schemaObject) bool {
	return own.isAddition(o) && (own[o.table] || strings.HasPrefix(o.Name, "sqlite_stat"))
}

// dropSQL returns the statements that drop the selected objects.
func dropSQL(objects []schemaObject, selected func(schemaObject) bool) string {
	var b strings.Builder
	for _, o := range objects {
		if selected(o) && o.sql != "" { // a constraint's index has no SQL, and is dropped with its table
			fmt.Fprintf(&b, `DROP %s "%s";`, o.Kind, strings.ReplaceAll(o.Name, `"`, `""`))
		}
	}
	return b.String()
}

// DropAdditions removes the tables, views and indexes that other programs have added to a database
// that has passed CheckNodeSchema.
func DropAdditions(ctx context.Context, tx *sql.Tx) error {
	objects, err := readSchemaObjects(ctx, tx)
	if err != nil {
		return err
	}

	if drop := dropSQL(objects, listOwnNames(ctx, schema.Migrations()).isAddition); drop != "" {
		_, err = tx.ExecContext(ctx, drop)
	}
	return err
}

// protectQueryPlans drops added statistics and indexes if the schema has changed since the last
// call. Call it at the start of a write transaction.
func (d *DB) protectQueryPlans() error {
	previous := d.schemaCookie
	err := d.queryRaw("PRAGMA schema_version", nil, func(row []driver.Value) error {
		d.schemaCookie, _ = row[0].(int64)
		return nil
	})
	if err != nil || d.schemaCookie == previous {
		return err
	}

	var objects []schemaObject
	err = d.queryRaw(sqlListSchemaObjects, nil, func(row []driver.Value) error {
		objects = append(objects, schemaObject{fmt.Sprint(row[0]), fmt.Sprint(row[1]), fmt.Sprint(row[2]), fmt.Sprint(row[3])})
		return nil
	})
	if err != nil {
		return err
	}

	drop := dropSQL(objects, listOwnNames(context.Background(), d.migrations).affectsPlans)
	if drop == "" {
		return nil
	}
	return d.execRaw(drop + "PRAGMA writable_schema = RESET") // discards the statistics that this connection has loaded
}
