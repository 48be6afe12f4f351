package backupfile

import (
	"context"
	"database/sql"

	"github.com/orrery-io/orrery/internal/model"
)

// keepClusterSecrets replaces a backup's secrets with those of the running cluster, so that a restore
// does not revive a replaced or deleted value. If the cluster cannot have held the backup's secrets
// before, the secrets that only the backup has are kept too.
func keepClusterSecrets(ctx context.Context, tx *sql.Tx, target *RestoreTarget, namespaces map[string]bool, sourceClusterID string) error {
	if target.AccessState == (model.AccessState{}) {
		return nil // the cluster has never changed a secret, because that records an audit entry
	}

	copySecrets := copyRows
	if target.descendsFrom(sourceClusterID) || target.HadForeignRestore {
		copySecrets = replaceTable
	}
	if err := copySecrets(ctx, tx, target.Database, "secrets"); err != nil {
		return err
	}

	// A later namespace with the same name must not inherit the secrets of one that the backup lacks.
	return filterDocs(ctx, tx, "secrets", func(s *model.Secret) bool { return namespaces[s.Namespace] })
}
