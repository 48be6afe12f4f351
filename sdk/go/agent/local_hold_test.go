package agent

import (
	"encoding/json"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestOnlyLostRemoteWorkHoldsLocalSchedule(t *testing.T) {
	for name, tt := range map[string]struct {
		jobType   string
		completes bool
		wantTicks int
	}{
		"lost":                              {"web.export", false, 0},
		"completed":                         {"web.export", true, 1},
		"local handler in a remote pattern": {"web.local", false, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := func(dir string) (*fakeConn, *blockingHandler) {
					h := newBlockingHandler()
					return startAgent(t, Config{Outbox: dir}, func(a *Agent) {
						Handle(a, "web.*", h.run)
						Handle(a, "web.local", h.run)
						a.MarkRemote("web.*", time.Hour)
					}).acceptAndWelcome(), h
				}
				dir, dirAfterCrash := t.TempDir(), t.TempDir()
				c, h := start(dir)
				c.send(everyMinuteSchedule(t, "s", tt.jobType))
				synctest.Wait()
				c.send(dispatchMessage(1, 10, tt.jobType, func(d *wire.Dispatch) { d.Schedule = "s" }))
				expectSliceEqual(t, "manual runs", h.takeStartedJobIDs(), 1)
				if tt.completes {
					h.releaseErrCh <- nil
					synctest.Wait()
				}
				if err := os.CopyFS(dirAfterCrash, os.DirFS(dir)); err != nil {
					t.Fatal(err)
				}
				_, h = start(dirAfterCrash)
				time.Sleep(90 * time.Second)
				expectEqual(t, "ticks after the crash", len(h.takeStartedJobIDs()), tt.wantTicks)
			})
		})
	}
}

func everyMinuteSchedule(t *testing.T, name, jobType string) wire.Message {
	t.Helper()
	s := job.Schedule{ID: 7, Name: name}
	s.Expressions = []string{"* * * * *"}
	s.Timezone = "UTC"
	s.Overlap = job.OverlapSkip
	s.Template.Type = jobType
	data, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now().UnixMilli()
	return wire.Message{Schedules: &wire.ScheduleSync{
		ListVersion: "1", LeaderUnixMillis: now,
		LocalSchedules: []wire.LocalSchedule{{ScheduleJSON: data, RecordedThroughMillis: now}},
	}}
}
