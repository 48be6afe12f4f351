package archive

import (
	"strings"
	"testing"
)

func TestOnlyInheritedTimelinesAreSuperseded(t *testing.T) {
	const end = 100 // the last index of every timeline
	paused := func(o Origin) Origin { o.NeverResumed = true; return o }
	rebuilt := func(id, parent string, index uint64) Origin {
		return Origin{ClusterID: id, Parent: parent, BranchIndex: index}
	}
	for name, c := range map[string]struct {
		others []Origin
		want   string
	}{
		"successive rebuilds":          {[]Origin{paused(rebuilt("b", "a", end)), rebuilt("c", "b", end)}, "c"},
		"recovery ahead of the backup": {[]Origin{rebuilt("b", "a", end+1)}, "b"},
		"parent has later changes":     {[]Origin{rebuilt("b", "a", end-1)}, "a b"},
		"drill of an idle cluster":     {[]Origin{paused(rebuilt("b", "a", end))}, "a b"},
		"two rebuilds":                 {[]Origin{rebuilt("b", "a", end), rebuilt("c", "a", end)}, "b c"},
		"unrelated cluster":            {[]Origin{{ClusterID: "b"}}, "a b"},
		"cloned parent":                {[]Origin{{ClusterID: "a"}, rebuilt("b", "a", end)}, "a a b"},
	} {
		var timelines []*Timeline
		for _, o := range append([]Origin{{ClusterID: "a"}}, c.others...) {
			timelines = append(timelines, &Timeline{Head: Checkpoint{Origin: o}, Bases: []Object{{}}, LastIndex: end})
		}
		var got []string
		for _, tl := range withoutSuperseded(timelines) {
			got = append(got, tl.Head.ClusterID)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}
