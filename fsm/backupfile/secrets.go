package backupfile

import (
	"cmp"
	"context"
	"database/sql"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// keepClusterSecrets replaces a backup's secrets with those of the running cluster, so that a restore
// does not revive a replaced or deleted value. If the cluster cannot have held the backup's secrets
// before, the secrets that only the backup has are kept too.
func keepClusterSecrets(ctx context.Context, tx *sql.Tx, to *RestoreTarget, sourceClusterID string) error {
	if to.AccessState == (model.AccessState{}) {
		return nil // the cluster has never changed a secret, because that records an audit entry
	}
	copySecrets := copyRows
	if sourceClusterID == to.ClusterID || slices.Contains(to.FormerClusterIDs, sourceClusterID) || to.HadForeignRestore {
		copySecrets = replaceTable
	}
	if err := copySecrets(ctx, tx, to.Database, "secrets"); err != nil {
		return err
	}
	return removeSecretsInMissingNamespaces(ctx, tx)
}

// removeSecretsInMissingNamespaces deletes the secrets of the namespaces that the backup lacks, so that
// later namespaces with the same names do not inherit them.
func removeSecretsInMissingNamespaces(ctx context.Context, tx *sql.Tx) error {
	exists, err := readNamespaces(ctx, tx)
	if err != nil {
		return err
	}
	var keys []model.Key
	err = editDocs(ctx, tx, "secrets", "name", func(s *model.Secret) {
		if !exists[cmp.Or(s.Namespace, job.DefaultNamespace)] {
			keys = append(keys, s.Key())
		}
	})
	for _, key := range keys {
		if err == nil {
			_, err = tx.ExecContext(ctx, "DELETE FROM secrets WHERE name = ?", string(key))
		}
	}
	return err
}
