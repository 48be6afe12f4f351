package local

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestHoldSurvivesRestart(t *testing.T) {
	unknown := &wire.Result{Outcome: "failed", MayRunMillis: 180_000}
	manualRun := func(f *runnerFixture) func(*wire.Result) {
		release, err := f.runner.AwaitTurn(f.t.Context(), Dispatch{ScheduleName: "s", Type: "t"})
		f.must(err)
		return release
	}
	failOnce := func(f *runnerFixture) {
		f.mu.Lock() // the Runner has already started
		defer f.mu.Unlock()
		f.failuresPerJob = 1
		f.failure = unknown
	}
	slowJob := func(attempts int, timeout job.Duration) func(*runnerFixture) {
		return func(f *runnerFixture) {
			f.jobDuration = time.Hour
			f.scheduleRow.Template.MaxAttempts = attempts
			f.scheduleRow.Template.Timeout = timeout
			f.sendSchedules()
		}
	}
	for _, tt := range []struct {
		name  string
		setup func(*runnerFixture)
		// The Runner crashes 30 seconds after each tick. want lists the attempts before each crash.
		want string
	}{
		{"completed tick", func(*runnerFixture) {}, "1|2|3"},
		{"unknown outcome", failOnce, "1|||2"},
		{"lost tick", slowJob(1, 0), "1|||2"},
		{"lost tick with a timeout", slowJob(1, 2*job.Minute), "1||2"},
		{"lost attempts count", slowJob(2, 0), "1|||1+|||5"},
		{"completed manual run", func(f *runnerFixture) { manualRun(f)(&wire.Result{Outcome: "completed"}) }, "1|2|3"},
		{"manual run with an unknown outcome", func(f *runnerFixture) { manualRun(f)(unknown) }, "||1"},
		{"lost manual run", func(f *runnerFixture) { manualRun(f) }, "||2"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newRunnerFixture(t)
				f.cfg.RemoteTimeout = func(string) time.Duration { return 3 * time.Minute }
				f.scheduleRow.Overlap = job.OverlapSkip
				f.scheduleRow.Template.MaxAttempts = 1
				f.startRunner()
				f.sendSchedules()
				tt.setup(f)
				synctest.Wait()
				var executed []string
				for i := range strings.Count(tt.want, "|") + 1 {
					f.advancePastMinute(time.Duration(i + 1))
					f.killRunner()
					executed = append(executed, strings.Join(f.executedTickLabels, " "))
					f.executedTickLabels = nil
					f.startRunner()
				}
				f.killRunner()
				if got := strings.Join(executed, "|"); got != tt.want {
					t.Errorf("executed %q, want %q", got, tt.want)
				}
			})
		})
	}
}
