package fsm

import (
	"cmp"

	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

// maxRevokedKeys limits the list of revoked agent keys, because it stays in memory.
const maxRevokedKeys = 10_000

// recordRevokedKey prevents the agent key with the given ID from enrolling again. An agent reuses the
// key in its key file, so enrolling it again would also reactivate any stolen copy. If the list is
// full, its oldest entry is evicted.
func (a *entryApplier) recordRevokedKey(id string) {
	if a.schemaVersion < schema.VersionStoredBytes {
		return
	}
	oldest, count := &model.Token{ID: id, CreatedAt: a.now}, 0
	a.tables.RevokedKeys.Put(model.Key(id), oldest)
	a.tables.RevokedKeys.Each(func(_ model.Key, t *model.Token) {
		count++
		if cmp.Or(cmp.Compare(t.CreatedAt, oldest.CreatedAt), cmp.Compare(t.ID, oldest.ID)) < 0 {
			oldest = t
		}
	})
	if count > maxRevokedKeys {
		a.tables.RevokedKeys.Remove(model.Key(oldest.ID))
	}
}
