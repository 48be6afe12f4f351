package health

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/model"
)

func TestDifferentTZDataIsReported(t *testing.T) {
	for _, tt := range []struct{ versions, want []string }{
		{[]string{"2026f", "2026f", "2026f"}, nil},
		{[]string{"", "2026f", ""}, nil}, // some time zone data does not name its release
		{[]string{"2025b", "2026f", "2026f"}, []string{"Node n0 has the time zone data 2025b, but node n1 has 2026f."}},
		{[]string{"2026f", "go1.26.8"}, []string{"Node n1 has the time zone data go1.26.8, but node n0 has 2026f."}},
	} {
		var members []api.Member
		for i, version := range tt.versions {
			members = append(members, api.Member{Server: api.Server{ID: fmt.Sprint("n", i)}, Alive: true, TZDataVersion: version})
		}
		f := &clusterFindings{firstSeen: map[[2]string]time.Time{}, newestTZData: withNewestTZData(members)}
		f.settings = &model.Settings{}
		for i := range members {
			f.checkDegradation(&members[i])
		}

		var got []string
		for _, c := range f.conditions {
			got = append(got, c.Cause)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%q: got %q, want %q", tt.versions, got, tt.want)
		}
	}
}
