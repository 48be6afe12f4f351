package integrity

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
)

const sqlTableTags = `SELECT t.name, c.dflt_value FROM sqlite_schema AS t, pragma_table_info(t.name) AS c
	WHERE t.type = 'table' AND t.rootpage > 0 AND c.name = 'table_tag' AND c.dflt_value IS NOT NULL`

type taggedTable struct {
	name string
	tag  int
}

// checkTableTags finds pages that ended up in the wrong table, as after a misdirected write. Their rows
// have valid checksums, and SQLite accepts them unless the table has an index.
func checkTableTags(ctx context.Context, q database.Queryer) error {
	tagged, err := database.Collect(ctx, q, func(r database.RowScanner, t *taggedTable) error {
		return r.Scan(&t.name, &t.tag)
	}, sqlTableTags)
	if err != nil {
		return err
	}

	for _, t := range tagged {
		var misplaced bool
		query := fmt.Sprintf("SELECT EXISTS (SELECT 1 FROM %q WHERE table_tag IS NOT ?)", t.name)
		if err := q.QueryRowContext(ctx, query, t.tag).Scan(&misplaced); err != nil {
			return err
		}
		if misplaced {
			return record.DamageError("table " + t.name + " contains a row of another table")
		}
	}
	return nil
}
