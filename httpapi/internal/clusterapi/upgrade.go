package clusterapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/lang/selector"
)

// upgradeProgress describes an unfinished upgrade. It returns nil if there is none, or if the member
// list does not come from the leader.
func upgradeProgress(clusterVersion int, members []api.Member) *api.Upgrade {
	if clusterVersion == 0 || len(members) == 0 || members[0].Stale {
		return nil
	}
	newest := slices.MaxFunc(members, func(a, b api.Member) int {
		return cmp.Or(cmp.Compare(a.MaxClusterVersion, b.MaxClusterVersion), selector.CompareVersions(a.Version, b.Version))
	})
	u := &api.Upgrade{Version: newest.Version, ClusterVersion: newest.MaxClusterVersion}
	mixed := false
	var waiting []string
	for _, m := range members {
		current := m.Version == u.Version && m.MaxClusterVersion == u.ClusterVersion
		// A member has no version if it has been down since the last election.
		mixed = mixed || !current && m.Version != ""
		switch {
		case !m.Alive:
			waiting = append(waiting, m.ID+" (down)")
		case !current:
			waiting = append(waiting, m.ID+" ("+m.Version+")")
		default:
			continue
		}
		u.Pending = append(u.Pending, m.ID)
	}
	raisesClusterVersion := u.ClusterVersion > clusterVersion
	if !mixed && !raisesClusterVersion {
		return nil
	}
	u.Summary = fmt.Sprintf("Upgrade to %s: %d of %d nodes upgraded.", u.Version, len(members)-len(u.Pending), len(members))
	if len(waiting) > 0 {
		u.Summary += " Waiting for " + strings.Join(waiting, ", ") + "."
	}
	if raisesClusterVersion {
		u.Summary += fmt.Sprintf(" The cluster version rises from %d to %d as soon as every member runs the new build. After that, you cannot roll back.", clusterVersion, u.ClusterVersion)
	}
	return u
}
