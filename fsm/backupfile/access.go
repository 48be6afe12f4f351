package backupfile

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// accessTables lists the tables that a restore takes from the running cluster instead of the backup.
// Add every table whose old rows could grant access that has since been revoked.
var accessTables = []string{"identities", "tokens", "join_tokens", "enrollments", "revoked_keys", "audit", "audit_streams", "access_state"}

// keepClusterAccess replaces a backup's identities, tokens and audit log with those of the running
// cluster. It makes an exception if the running cluster has never had an identity: the backup's rows
// are then kept if they come from another cluster, or if the running cluster has never recorded an
// audit entry.
func keepClusterAccess(ctx context.Context, tx *sql.Tx, target *RestoreTarget, namespaces map[string]bool, foreign bool) error {
	keepsBackupRows := !target.AccessState.HadIdentities && (foreign || target.AccessState.LastAuditID == 0)
	if keepsBackupRows {
		return nil
	}

	if err := keepAgentOwners(ctx, tx, target.Database); err != nil {
		return err
	}
	for _, table := range accessTables {
		if err := replaceTable(ctx, tx, target.Database, table); err != nil {
			return fmt.Errorf("copy table %s: %w", table, err)
		}
	}
	return removeAccessToMissingNamespaces(ctx, tx, namespaces, target.Index)
}

// replaceTable replaces all rows of a table with those of the same table in another database.
func replaceTable(ctx context.Context, tx *sql.Tx, from *database.DB, table string) error {
	if _, err := tx.ExecContext(ctx, "DELETE FROM "+table); err != nil {
		return err
	}
	return copyRows(ctx, tx, from, table)
}

// copyRows copies a table's rows from another database. They replace the rows with the same keys.
func copyRows(ctx context.Context, tx *sql.Tx, from *database.DB, table string) error {
	return from.ForEachRow(ctx, "SELECT * FROM "+table, func(r database.RowScanner) error {
		values, err := database.ScanAll[any](r)
		if err != nil {
			return err
		}

		placeholders := "?" + strings.Repeat(", ?", len(values)-1)
		_, err = tx.ExecContext(ctx, "INSERT OR REPLACE INTO "+table+" VALUES ("+placeholders+")", values...)
		return err
	})
}

// readNamespaces returns the names of a backup's namespaces, including both names of the default
// namespace, and access.AllNamespaces.
func readNamespaces(ctx context.Context, tx *sql.Tx) (map[string]bool, error) {
	exists := map[string]bool{access.AllNamespaces: true, job.DefaultNamespace: true, "": true}
	names, err := database.Collect(ctx, tx, database.Column[string], "SELECT name FROM namespaces")
	for _, name := range names {
		exists[name] = true
	}
	return exists, err
}

// removeReusedNames removes the names of the namespaces that were deleted and created again after the backup.
// The new namespace may belong to another team, whose roles and secrets must not apply to the restored data.
func removeReusedNames(ctx context.Context, tx *sql.Tx, running *database.DB, names map[string]bool) error {
	restored, errRestored := readDocs[model.Namespace](ctx, tx, "namespaces")
	current, errCurrent := readDocs[model.Namespace](ctx, running.ScanPool, "namespaces")
	for key, namespace := range current {
		if old := restored[key]; old != nil && old.CreatedIndex != namespace.CreatedIndex && namespace.Name != job.DefaultNamespace {
			delete(names, namespace.Name)
		}
	}
	return errors.Join(errRestored, errCurrent)
}

// removeAccessToMissingNamespaces deletes the role bindings, join tokens and enrolled agents of the
// namespaces that the backup lacks, so that they do not apply to later namespaces with the same names.
// Changed identities get revision rev.
func removeAccessToMissingNamespaces(ctx context.Context, tx *sql.Tx, namespaces map[string]bool, rev uint64) error {
	// The order of the calls matters. Filtering the enrollments fills isRemovedIdentity with the identities
	// of the removed agents, which the filters for tokens and identities then read.
	isRemovedIdentity := map[string]bool{}
	return errors.Join(
		filterDocs(ctx, tx, "join_tokens", func(t *model.JoinToken) bool { return namespaces[t.Namespace] }),
		filterDocs(ctx, tx, "enrollments", func(e *model.Enrollment) bool {
			isRemovedIdentity[access.AgentIdentity(e.Namespace, e.Agent)] = !namespaces[e.Namespace]
			return namespaces[e.Namespace]
		}),
		filterDocs(ctx, tx, "tokens", func(t *model.Token) bool { return !isRemovedIdentity[t.Identity] }),
		filterDocs(ctx, tx, "identities", func(identity *model.Identity) bool {
			kept := slices.DeleteFunc(identity.Roles, func(b model.RoleBinding) bool { return !namespaces[b.Namespace] })
			if len(kept) < len(identity.Roles) {
				identity.Roles = append([]model.RoleBinding(nil), kept...) // an empty list is stored as nil
				identity.Rev = rev
			}
			return !isRemovedIdentity[identity.Name]
		}),
	)
}
