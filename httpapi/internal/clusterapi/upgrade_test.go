package clusterapi

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
)

func TestUpgradeProgress(t *testing.T) {
	up := func(version string, maxCluster int) api.Member {
		return api.Member{Version: version, MaxClusterVersion: maxCluster, Alive: true}
	}
	old, patch, next := up("v0.1.9", 20), up("v0.1.10", 20), up("v0.2.0", 21)
	for name, tt := range map[string]struct {
		members []api.Member
		want    string // the summary, up to "as soon as"
	}{
		"one build":           {[]api.Member{old, old}, ""},
		"one build, one down": {[]api.Member{old, {}}, ""},
		"no leader":           {[]api.Member{{Version: "v0.2.0", MaxClusterVersion: 21, Stale: true}}, ""},
		"patch release":       {[]api.Member{old, patch}, "Upgrade to v0.1.10: 1 of 2 nodes upgraded. Waiting for a (v0.1.9)."},
		"last node down":      {[]api.Member{next, {}}, "Upgrade to v0.2.0: 1 of 2 nodes upgraded. Waiting for b (down). The cluster version rises from 20 to 21"},
		"about to finish":     {[]api.Member{next, next}, "Upgrade to v0.2.0: 2 of 2 nodes upgraded. The cluster version rises from 20 to 21"},
		"same name":           {[]api.Member{old, up("v0.1.9", 21)}, "Upgrade to v0.1.9: 1 of 2 nodes upgraded. Waiting for a (v0.1.9). The cluster version rises from 20 to 21"},
	} {
		for i := range tt.members {
			tt.members[i].ID = string(rune('a' + i))
		}
		got := ""
		if u := upgradeProgress(20, tt.members); u != nil {
			got, _, _ = strings.Cut(u.Summary, " as soon as")
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
