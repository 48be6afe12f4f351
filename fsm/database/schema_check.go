package database

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/orrery-io/orrery/fsm/schema"
)

// schemaObject is a row of sqlite_schema, such as a table or an index.
type schemaObject struct{ Kind, Name, table, sql string }

// matches reports whether two objects are the same, apart from comments and whitespace. It
// normalizes the SQL text only if it differs, because normalization is slow.
func (o schemaObject) matches(other schemaObject) bool {
	sameName := o.Kind == other.Kind && o.Name == other.Name && o.table == other.table
	return sameName && (o.sql == other.sql || normalizeSQL(o.sql) == normalizeSQL(other.sql))
}

// sqlListSchemaObjects reports the kind "malformed object" if a row holds a blob instead of text.
// SQLite accepts such a row, and Go scans it like text, but SQL comparisons no longer match it.
const sqlListSchemaObjects = `SELECT iif('blob' IN (typeof(type), typeof(name), typeof(tbl_name), typeof(sql)), 'malformed object', type),
	name, tbl_name, coalesce(sql, '') FROM sqlite_schema ORDER BY type, name`

func readSchemaObjects(ctx context.Context, q Queryer) ([]schemaObject, error) {
	scan := func(r RowScanner, o *schemaObject) error { return r.Scan(&o.Kind, &o.Name, &o.table, &o.sql) }
	objects, err := Collect(ctx, q, scan, sqlListSchemaObjects)
	return slices.DeleteFunc(objects, sequenceTable.matches), err
}

// quotedOrBlankSQL matches a string literal, a quoted identifier, or a sequence of comments and
// whitespace.
var quotedOrBlankSQL = regexp.MustCompile(`'[^']*'|"[^"]*"|` + "`[^`]*`" + `|\[[^\]]*\]|(?:[ \t\r\n]|--[^\n]*|/\*(?s:.*?)\*/)+`)

// normalizeSQL replaces each sequence of comments and whitespace with one space. It leaves quoted
// text unchanged.
//
// SQLite stores the text of each CREATE statement, including its comments. Without normalization,
// editing a comment in a migration would make existing databases fail the schema check.
func normalizeSQL(text string) string {
	if strings.Contains(text, "\x00") {
		return text // SQLite stops parsing at a NUL, even inside a comment, so removing comments could change the meaning
	}
	return quotedOrBlankSQL.ReplaceAllStringFunc(text, func(match string) string {
		if strings.ContainsAny(match[:1], "'\"`[") {
			return match
		}
		return " "
	})
}

// schemaObjectCache caches the results of ExpectedSchemaObjects, keyed by the arguments. It needs
// no size limit, because a process uses only a few schemas.
var schemaObjectCache sync.Map // maps string to []schemaObject

// ExpectedSchemaObjects returns the tables and indexes that a database with the given schema
// version should have. The result also includes any tables and indexes created by extraStatements.
// The caller must not modify the result.
func ExpectedSchemaObjects(
	ctx context.Context, migrations []schema.Migration, version int, extraStatements ...string,
) ([]schemaObject, error) {
	key := fmt.Sprint(migrations, version, extraStatements)
	if objects, ok := schemaObjectCache.Load(key); ok {
		return objects.([]schemaObject), nil
	}

	objects, err := computeSchemaObjects(ctx, migrations, version, extraStatements)
	if err == nil {
		schemaObjectCache.Store(key, objects)
	}
	return objects, err
}

// computeSchemaObjects creates a schema in a temporary database and returns its objects.
func computeSchemaObjects(
	ctx context.Context, migrations []schema.Migration, version int, extraStatements []string,
) (objects []schemaObject, err error) {
	db := openPool(":memory:", 1)
	defer func() { err = errors.Join(err, db.Close()) }()
	exec := func(query string) error {
		_, err := db.ExecContext(ctx, query)
		return err
	}

	if err := schema.Migrate(exec, migrations, 0, version); err != nil {
		return nil, err
	}
	for _, query := range extraStatements {
		if err := exec(query); err != nil {
			return nil, err
		}
	}
	return readSchemaObjects(ctx, db)
}

// CheckSchemaObjects checks that a database has exactly the tables and indexes returned by
// ExpectedSchemaObjects. It compares their SQL text, ignoring comments, and returns a description
// of the first difference, or "" if there is none.
//
// SQLite itself accepts any valid schema. Without this check, a node would open a file with a
// missing column, or run an SQL trigger that someone had added to the file.
func CheckSchemaObjects(
	ctx context.Context, q Queryer, migrations []schema.Migration, extraStatements ...string,
) (detail string, err error) {
	ignoreNothing := func(schemaObject) bool { return false }
	return compareSchema(ctx, q, migrations, ignoreNothing, extraStatements)
}

// CheckNodeSchema is like CheckSchemaObjects, but accepts harmless additions (see additions.go).
// Startup, verification, snapshots and the creation of backups all use this check.
func CheckNodeSchema(ctx context.Context, q Queryer, migrations []schema.Migration) (detail string, err error) {
	var applicationID int
	if err := q.QueryRowContext(ctx, "PRAGMA application_id").Scan(&applicationID); err != nil {
		return "", err
	}

	detail, err = compareSchema(ctx, q, migrations, listOwnNames(ctx, migrations).isAddition, nil)
	if applicationID != schema.ApplicationID {
		detail = fmt.Sprintf("application_id is %d instead of %d", applicationID, schema.ApplicationID)
	}
	if detail != "" {
		detail += "; if a SQLite tool made this change, revert it"
	}
	return detail, err
}

// compareSchema describes the first difference between a database's schema and the one expected for its
// version, or returns "". It skips the database's objects for which ignore returns true.
func compareSchema(
	ctx context.Context, q Queryer, migrations []schema.Migration, ignore func(schemaObject) bool, extraStatements []string,
) (detail string, err error) {
	var version int
	if err := q.QueryRowContext(ctx, "PRAGMA user_version").Scan(&version); err != nil {
		return "", err
	}
	if newest := schema.LastVersionOf(migrations); version < 1 || version > newest {
		return fmt.Sprintf("user_version is %d, but the newest schema version is %d", version, newest), nil
	}

	want, err := ExpectedSchemaObjects(ctx, migrations, version, extraStatements...)
	if err != nil {
		return "", err
	}
	have, err := readSchemaObjects(ctx, q)
	if err != nil {
		return "", err
	}
	have = slices.DeleteFunc(have, ignore)

	for _, object := range have {
		i := slices.IndexFunc(want, func(w schemaObject) bool { return w.Kind == object.Kind && w.Name == object.Name })
		switch {
		case i < 0:
			return fmt.Sprintf("unexpected %s %.40q", object.Kind, object.Name), nil
		case !want[i].matches(object):
			return fmt.Sprintf("%s %s does not match schema version %d", object.Kind, object.Name, version), nil
		}
	}
	for _, object := range want {
		if !slices.ContainsFunc(have, object.matches) {
			return fmt.Sprintf("missing %s %s", object.Kind, object.Name), nil
		}
	}
	return "", nil
}

// Invariant is a condition that the rows of a database must satisfy.
type Invariant struct{ ViolationMessage, ViolationCountSQL string }

// Invariants lists the conditions that every database must satisfy.
var Invariants = []Invariant{
	{"the meta table does not have exactly one row", "SELECT count(*) <> 1 FROM meta"},
	// The limit on last_time is the end of the year 9999, in Unix milliseconds.
	{"counters are negative or too large", `SELECT count(*) FROM meta WHERE last_id NOT BETWEEN 0 AND (1 << 48) - 1 OR last_chunk NOT BETWEEN 0 AND 1 << 62
		OR last_time NOT BETWEEN 0 AND 253402300799999 OR applied_index < 0 OR feed_trimmed < 0 OR marker_index < 0`},
	{"some jobs have IDs that were never issued", "SELECT count(*) FROM jobs WHERE id NOT BETWEEN 1 AND (SELECT last_id FROM meta)"},
	{"some log chunks have IDs that were never issued", "SELECT count(*) FROM log_chunks WHERE id NOT BETWEEN 1 AND (SELECT last_chunk FROM meta)"},
	{"some request IDs refer to invalid log indexes", "SELECT count(*) FROM requests WHERE idx < 1"},
	{"some logs refer to job IDs that were never issued", "SELECT count(*) FROM log_heads WHERE job NOT BETWEEN 1 AND (SELECT last_id FROM meta)"},
}

// CheckInvariants returns the message of the first violated invariant, or "" if all of them hold.
func CheckInvariants(ctx context.Context, q Queryer, invariants []Invariant) (detail string, err error) {
	for _, invariant := range invariants {
		var violations int64
		if err := q.QueryRowContext(ctx, invariant.ViolationCountSQL).Scan(&violations); err != nil {
			return "", fmt.Errorf("%s: %w", strings.TrimSpace(invariant.ViolationCountSQL), err)
		}
		if violations != 0 {
			return invariant.ViolationMessage, nil
		}
	}
	return "", nil
}
