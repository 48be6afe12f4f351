package membership

import (
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
)

type machineWithoutConfiguration struct{ Machine }

func (machineWithoutConfiguration) Configuration() (uint64, []byte) { return 0, nil }

// A restarted node can send a join request before the leader has polled it again.
func TestJoiningNodeIsNotAdvisedToRemoveItself(t *testing.T) {
	m := New(Config{ID: "leader", Machine: machineWithoutConfiguration{}})
	leader, old, joining := api.Server{ID: "leader", Voter: true}, api.Server{ID: "old", Voter: true}, api.Server{ID: "new", Voter: true}
	if got := m.joinPendingReason([]api.Server{leader, old, joining}, newPeerHealth(), joining); !strings.Contains(got, "cluster remove old") {
		t.Errorf("got reason %q, want advice to remove the old node", got)
	}
	if got := m.joinPendingReason([]api.Server{leader, joining}, newPeerHealth(), joining); got == "" || strings.Contains(got, "cluster remove") {
		t.Errorf("got reason %q, want a reason that advises no removal", got)
	}
}

// TestMemberState checks the precedence of member states.
func TestMemberState(t *testing.T) {
	now, voter := time.Now(), api.Server{ID: "n2", Voter: true}
	for name, test := range map[string]struct {
		is   Follower
		want api.MemberState
	}{
		"ready":                              {Follower{Server: voter, Alive: true, LastContact: now}, api.MemberReady},
		"non-voter":                          {Follower{Alive: true, LastContact: now}, api.MemberJoining},
		"just added":                         {Follower{FirstPolledAt: now}, api.MemberJoining},
		"added long ago, never responded":    {Follower{FirstPolledAt: now.Add(-time.Hour)}, api.MemberUnreachable},
		"stopped responding while joining":   {Follower{FirstPolledAt: now, LastContact: now.Add(-time.Hour)}, api.MemberUnreachable},
		"voter that never responded":         {Follower{Server: voter, FirstPolledAt: now}, api.MemberUnreachable},
		"receiving":                          {Follower{Alive: true, LastContact: now, LastReport: StatusReport{SnapshotProgress: &api.SnapshotProgress{}}}, api.MemberInstalling},
		"stopped responding while receiving": {Follower{LastContact: now, LastReport: StatusReport{SnapshotProgress: &api.SnapshotProgress{}}}, api.MemberUnreachable},
		"restoring":                          {Follower{Server: voter, Alive: true, LastContact: now, LastReport: StatusReport{RestoringBackup: true}}, api.MemberRestoring},
		"disk problem":                       {Follower{Server: voter, Alive: true, LastContact: now, LastReport: StatusReport{DiskProblem: "full", Draining: true}}, api.MemberDegraded},
		"draining":                           {Follower{Server: voter, Alive: true, LastContact: now, LastReport: StatusReport{Draining: true}}, api.MemberDraining},
		"stopping takes precedence":          {Follower{Alive: true, LastContact: now, LastReport: StatusReport{Stopping: true, Draining: true}}, api.MemberStopping},
		"stopped rather than unreachable":    {Follower{LastContact: now, LastReport: StatusReport{Stopping: true}}, api.MemberStopped},
	} {
		if got := test.is.toMember().State; got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}
