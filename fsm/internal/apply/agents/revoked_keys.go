package agents

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/model"
)

// maxRevokedKeys limits the list of revoked agent keys, because it stays in memory.
const maxRevokedKeys = 10_000

// recordRevokedKey prevents the agent key with the given ID from enrolling again. An agent reuses the
// key in its key file, so enrolling it again would also reactivate any stolen copy. If the list is
// full, the namespace with the most entries loses its oldest one.
func (a *IdentityApplier) recordRevokedKey(id, identity string) {
	group, _, _ := strings.Cut(identity, "/") // "agent:NAMESPACE"
	a.revokedKeys.Put(model.Key(id), &model.Token{ID: id, Identity: group, CreatedAt: a.Now})

	var keys []*model.Token
	counts := map[string]int{} // used only for lookups
	a.revokedKeys.Each(func(_ model.Key, t *model.Token) {
		keys = append(keys, t)
		counts[t.Identity]++
	})

	if len(keys) > maxRevokedKeys {
		evicted := slices.MinFunc(keys, func(x, y *model.Token) int {
			return cmp.Or(
				cmp.Compare(counts[y.Identity], counts[x.Identity]),
				cmp.Compare(x.CreatedAt, y.CreatedAt),
				cmp.Compare(x.ID, y.ID),
			)
		})
		a.revokedKeys.Remove(model.Key(evicted.ID))
	}
}
