package backupfile

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
)

// accessTables lists the tables that a restore takes from the running cluster instead of the backup.
// Add every table whose old rows could grant access that has since been revoked.
var accessTables = []string{"identities", "tokens", "join_tokens", "enrollments", "revoked_keys", "audit", "audit_streams", "access_state"}

// keepClusterAccess replaces a backup's identities, tokens and audit log with those of the running
// cluster. It makes an exception if the running cluster has never had an identity: the backup's rows
// are then kept if they come from another cluster, or if the running cluster has never recorded an
// audit entry.
func keepClusterAccess(ctx context.Context, tx *sql.Tx, to *RestoreTarget, foreign bool) error {
	if !to.AccessState.HadIdentities && (foreign || to.AccessState.LastAuditID == 0) {
		return nil
	}
	if err := keepAgentOwners(ctx, tx, to.Database); err != nil {
		return err
	}
	for _, table := range accessTables {
		if err := replaceTable(ctx, tx, to.Database, table); err != nil {
			return fmt.Errorf("copy table %s: %w", table, err)
		}
	}
	return removeRolesInMissingNamespaces(ctx, tx, to.Index)
}

// replaceTable replaces all rows of a table with those of the same table in another database.
func replaceTable(ctx context.Context, tx *sql.Tx, from *database.DB, table string) error {
	if _, err := tx.ExecContext(ctx, "DELETE FROM "+table); err != nil { //nolint:gosec // a constant table name
		return err
	}
	return copyRows(ctx, tx, from, table)
}

// copyRows copies a table's rows from another database. They replace the rows with the same keys.
func copyRows(ctx context.Context, tx *sql.Tx, from *database.DB, table string) error {
	return from.ForEachRow(ctx, "SELECT * FROM "+table, func(r database.RowScanner) error {
		columns, err := r.Columns()
		if err != nil {
			return err
		}
		values, pointers := make([]any, len(columns)), make([]any, len(columns))
		for i := range values {
			pointers[i] = &values[i]
		}
		if err := r.Scan(pointers...); err != nil {
			return err
		}
		_, err = tx.ExecContext(ctx, "INSERT OR REPLACE INTO "+table+" VALUES (?"+strings.Repeat(", ?", len(values)-1)+")", values...) //nolint:gosec // a constant table name
		return err
	})
}

// readNamespaces returns the names of a backup's namespaces, and access.AllNamespaces.
func readNamespaces(ctx context.Context, tx *sql.Tx) (map[string]bool, error) {
	exists := map[string]bool{access.AllNamespaces: true, job.DefaultNamespace: true}
	err := database.ForEachRow(ctx, tx, "SELECT name FROM namespaces", func(r database.RowScanner) error {
		var name string
		err := r.Scan(&name)
		exists[name] = true
		return err
	})
	return exists, err
}

// removeRolesInMissingNamespaces removes the role bindings for namespaces that the backup lacks, so
// that they do not apply to later namespaces with the same names. Changed identities get revision rev.
func removeRolesInMissingNamespaces(ctx context.Context, tx *sql.Tx, rev uint64) error {
	exists, err := readNamespaces(ctx, tx)
	if err != nil {
		return err
	}
	if err := removeEnrollmentsInMissingNamespaces(ctx, tx, exists); err != nil {
		return err
	}
	return editDocs(ctx, tx, "identities", "name", func(x *model.Identity) {
		before := len(x.Roles)
		if x.Roles = slices.DeleteFunc(x.Roles, func(b model.RoleBinding) bool { return !exists[b.Namespace] }); len(x.Roles) == before {
			return
		}
		if x.Rev = rev; len(x.Roles) == 0 {
			x.Roles = nil
		}
	})
}

// removeEnrollmentsInMissingNamespaces deletes the join tokens, enrollments, agent identities and agent
// keys of the namespaces that are not in exists.
func removeEnrollmentsInMissingNamespaces(ctx context.Context, tx *sql.Tx, exists map[string]bool) error {
	var rows [][2]string // table and name
	missing := func(namespace string) bool { return !exists[cmp.Or(namespace, job.DefaultNamespace)] }
	identities := map[string]bool{}
	err := errors.Join(
		editDocs(ctx, tx, "join_tokens", "name", func(t *model.JoinToken) {
			if missing(t.Namespace) {
				rows = append(rows, [2]string{"join_tokens", t.ID})
			}
		}),
		editDocs(ctx, tx, "enrollments", "name", func(e *model.Enrollment) {
			if name := access.AgentIdentity(e.Namespace, e.Agent); missing(e.Namespace) {
				rows, identities[name] = append(rows, [2]string{"enrollments", string(e.Key())}, [2]string{"identities", name}), true
			}
		}),
		editDocs(ctx, tx, "tokens", "name", func(t *model.Token) {
			if identities[t.Identity] {
				rows = append(rows, [2]string{"tokens", t.ID})
			}
		}),
	)
	for _, row := range rows {
		if err == nil {
			_, err = tx.ExecContext(ctx, "DELETE FROM "+row[0]+" WHERE name = ?", row[1]) //nolint:gosec // a constant table name
		}
	}
	return err
}
