package membership

import (
	"testing"
	"time"
)

// TestMemberState shows in which order what is known of a server counts.
func TestMemberState(t *testing.T) {
	now, voter := time.Now(), Server{ID: "n2", Voter: true}
	for name, test := range map[string]struct {
		is   Follower
		want MemberState
	}{
		"ready":                                   {Follower{Server: voter, Alive: true, LastContact: now}, MemberReady},
		"without a vote":                          {Follower{Alive: true, LastContact: now}, MemberJoining},
		"added a moment ago":                      {Follower{FirstPolled: now}, MemberJoining},
		"added long ago and never heard of":       {Follower{FirstPolled: now.Add(-time.Hour)}, MemberSilent},
		"joining, and silent since":               {Follower{FirstPolled: now, LastContact: now.Add(-time.Hour)}, MemberSilent},
		"a voter not heard of":                    {Follower{Server: voter, FirstPolled: now}, MemberSilent},
		"receiving":                               {Follower{Alive: true, LastContact: now, Report: Report{Installing: &Installing{}}}, MemberInstalling},
		"receiving when last heard of":            {Follower{LastContact: now, Report: Report{Installing: &Installing{}}}, MemberSilent},
		"restoring":                               {Follower{Server: voter, Alive: true, LastContact: now, Report: Report{Restoring: true}}, MemberRestoring},
		"in trouble":                              {Follower{Server: voter, Alive: true, LastContact: now, Report: Report{DiskProblem: "full", Draining: true}}, MemberTroubled},
		"draining":                                {Follower{Server: voter, Alive: true, LastContact: now, Report: Report{Draining: true}}, MemberDraining},
		"stopping, which comes before all":        {Follower{Alive: true, LastContact: now, Report: Report{Stopping: true, Draining: true}}, MemberStopping},
		"stopped, which isn't the same as silent": {Follower{LastContact: now, Report: Report{Stopping: true}}, MemberStopped},
	} {
		if got := test.is.member().State; got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
	}
}
