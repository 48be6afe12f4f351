package pauses

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
)

func timeFromNow(d time.Duration) job.Time { return job.TimeOf(time.Now().Add(d)) }

func advanceClock(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func queueAndTypePaused(t *testing.T, l *fsmtest.FakeRaftLog) (queue, typ bool) {
	t.Helper()
	q, err := l.Machine.Queue("mail")
	if err != nil {
		t.Fatal(err)
	}
	return q.Paused, l.Machine.Type("email.send").Paused
}

func TestPausesExpire(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		stop := l.StartLeaderService(New(Config{Machine: l.Machine, Propose: l.Propose}).Lead)
		l.MustApply(
			&command.PauseQueue{Queue: "mail", Paused: true, Until: timeFromNow(time.Hour)},
			&command.PauseJobType{Name: "email.send", Paused: true, Until: timeFromNow(2 * time.Hour)},
		)
		advanceClock(59 * time.Minute)
		if q, typ := queueAndTypePaused(t, l); !q || !typ {
			t.Errorf("after 59m: queue paused = %t, type paused = %t; want true, true", q, typ)
		}
		advanceClock(2 * time.Minute)
		if q, typ := queueAndTypePaused(t, l); q || !typ {
			t.Errorf("after 61m: queue paused = %t, type paused = %t; want false, true", q, typ)
		}
		// If a pause expires while there is no leader, the next leader ends the pause.
		stop()
		advanceClock(2 * time.Hour)
		if _, typ := queueAndTypePaused(t, l); !typ {
			t.Error("the type was resumed while there was no leader")
		}
		defer l.StartLeaderService(New(Config{Machine: l.Machine, Propose: l.Propose}).Lead)()
		advanceClock(time.Second)
		if _, typ := queueAndTypePaused(t, l); typ {
			t.Error("the next leader did not end the expired pause")
		}
	})
}

func TestExtendedPauseContinues(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		first, later := timeFromNow(time.Hour), timeFromNow(3*time.Hour)
		l.MustApply(
			&command.PauseQueue{Queue: "mail", Paused: true, Until: first},
			&command.PauseJobType{Name: "email.send", Paused: true, Until: first},
			&command.PauseQueue{Queue: "mail", Paused: true, Until: later},
			&command.PauseJobType{Name: "email.send", Paused: true, Until: later},
			// Apply two stale resume commands, which still have the original end time. The service
			// could have proposed them just before the pauses were extended.
			&command.PauseQueue{Queue: "mail", Until: first},
			&command.PauseJobType{Name: "email.send", Until: first},
		)
		if q, typ := queueAndTypePaused(t, l); !q || !typ {
			t.Errorf("after stale resume commands: queue resumed = %t, type resumed = %t; want false, false", !q, !typ)
		}
		defer l.StartLeaderService(New(Config{Machine: l.Machine, Propose: l.Propose}).Lead)()
		advanceClock(2 * time.Hour)
		if q, typ := queueAndTypePaused(t, l); !q || !typ {
			t.Errorf("after 2h: queue resumed = %t, type resumed = %t; want false, false", !q, !typ)
		}
		// A pause without an end time never expires.
		l.MustApply(&command.PauseQueue{Queue: "mail", Paused: true})
		advanceClock(48 * time.Hour)
		if q, typ := queueAndTypePaused(t, l); !q || typ {
			t.Errorf("after 2 days: queue paused = %t, type paused = %t; want true, false", q, typ)
		}
	})
}

func TestLimitPauseExpires(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		defer l.StartLeaderService(New(Config{Machine: l.Machine, Propose: l.Propose}).Lead)()
		l.MustApply(&command.PauseLimit{Key: "tenant:a", Paused: true, Until: timeFromNow(time.Hour)})
		advanceClock(59 * time.Minute)
		if limit, _ := l.Machine.Limit("tenant:a"); limit == nil || limit.Paused == nil {
			t.Error("the one-hour pause has already ended after 59m")
		}
		advanceClock(2 * time.Minute)
		if limit, _ := l.Machine.Limit("tenant:a"); limit != nil {
			t.Errorf("after the pause expired, limit = %+v, want nil", limit)
		}
	})
}

func TestCordonExpires(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		defer l.StartLeaderService(New(Config{Machine: l.Machine, Propose: l.Propose}).Lead)()
		l.MustApply(&command.SetAgent{Agent: model.Agent{ID: "a", Slots: 1, Session: "s", Status: job.AgentReady}})
		l.MustApply(&command.CordonAgents{IDs: []string{"a"}, Cordoned: true, Until: timeFromNow(time.Hour)})
		for _, tt := range []struct {
			after    time.Duration
			cordoned bool
		}{{59 * time.Minute, true}, {2 * time.Minute, false}} {
			advanceClock(tt.after)
			if a, err := l.Machine.Agent("a"); err != nil || (a.Cordoned != nil) != tt.cordoned {
				t.Errorf("after another %s: agent = %+v, %v; want a cordon that lasts one hour", tt.after, a, err)
			}
		}
	})
}
