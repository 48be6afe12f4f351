package membership

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cluster/logstore"
)

func TestFasterVoter(t *testing.T) {
	follower := func(id string, latency time.Duration) Follower {
		return Follower{Server: api.Server{ID: id}, LastReport: StatusReport{DiskSpeed: logstore.DiskSpeed{Latency: latency}}}
	}
	fast := follower("fast", time.Millisecond)
	recovered, draining := follower("recovered", 0), follower("draining", 0)
	recovered.LastReport.DiskSpeed.RecentlySlow = true
	draining.LastReport.Draining = true
	for name, c := range map[string]struct {
		healthy []Follower
		want    string
	}{
		"the fastest":      {[]Follower{follower("fair", 20*time.Millisecond), fast}, "fast"},
		"a voter is down":  {[]Follower{fast}, ""},
		"barely faster":    {[]Follower{fast, follower("poor", 200*time.Millisecond)}, ""},
		"recently slow":    {[]Follower{fast, recovered}, ""},
		"one is draining":  {[]Follower{draining, fast}, "fast"},
		"all are draining": {[]Follower{draining, draining}, ""},
	} {
		if got := fasterVoter(logstore.DiskSpeed{Slow: true, Latency: 300 * time.Millisecond}, 3, c.healthy); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
