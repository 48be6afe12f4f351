package integrity

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
)

// indexCondition matches the WHERE clause of a CREATE INDEX statement.
var indexCondition = regexp.MustCompile(`(?s)\)\s+(WHERE\s.*)`)

// checkPartialIndexes compares the number of entries in each table's partial indexes with its rows.
// SQLite's integrity check finds entries that a partial index lacks, but not extra ones, such as the
// rows of a misplaced page.
func checkPartialIndexes(ctx context.Context, q database.Queryer) error {
	// For each table, one SQL expression per index. A single scan evaluates them all.
	mismatches := map[string][]string{}
	const sqlIndexes = "SELECT tbl_name, quote(name), sql FROM sqlite_schema WHERE type = 'index' AND sql IS NOT NULL"
	err := database.ForEachRow(ctx, q, sqlIndexes, func(r database.RowScanner) error {
		var table, index, definition string
		err := r.Scan(&table, &index, &definition)
		if m := indexCondition.FindStringSubmatch(definition); m != nil {
			mismatch := fmt.Sprintf("count(*) FILTER (%s\n) <> (SELECT sum(ncell) FROM dbstat WHERE name = %s)", m[1], index)
			mismatches[table] = append(mismatches[table], mismatch)
		}
		return err
	})
	if err != nil {
		return err
	}

	for table, conditions := range mismatches {
		var wrong bool
		query := fmt.Sprintf("SELECT %s FROM %q NOT INDEXED", strings.Join(conditions, " OR "), table)
		if err := q.QueryRowContext(ctx, query).Scan(&wrong); err != nil {
			return err
		}
		if wrong {
			return record.DamageError("an index of table " + table + " has the wrong number of entries")
		}
	}
	return nil
}
