package local

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

// runnerFixture is an agent with one schedule, which fires every minute of a bubble's clock. Ticks are
// named by their minute.
type runnerFixture struct {
	t           *testing.T
	cfg         Config
	scheduleRow job.Schedule
	startedAt   job.Time
	runner      *Runner
	killRunner  func()
	// An attempt takes so long, and the first ones of each job fail.
	jobDuration    time.Duration
	failuresPerJob int

	mu                 sync.Mutex
	executedTickLabels []string
	lastReport         *wire.Ticks
}

func (f *runnerFixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *runnerFixture) minutesSinceStart(ms int64) int64 { return (ms - int64(f.startedAt)) / 60_000 }

// startRunner starts a Runner. Nothing that it does after killRunner reaches the disk.
func (f *runnerFixture) startRunner() {
	r, err := Open(f.cfg)
	f.must(err)
	ctx, cancel := context.WithCancel(f.t.Context())
	f.runner, f.killRunner = r, func() { cancel(); synctest.Wait() }
	go r.Run(ctx)
}

func (f *runnerFixture) fakeExecuteAttempt(ctx context.Context, a *Attempt) {
	f.mu.Lock()
	f.executedTickLabels = append(f.executedTickLabels, fmt.Sprint(f.minutesSinceStart(int64(a.PlannedAt)))+string(a.LastCheckpoint))
	f.mu.Unlock()
	_ = a.SaveCheckpoint([]byte("+"))
	select {
	case <-ctx.Done():
		if !errors.Is(context.Cause(ctx), context.Canceled) {
			a.Finish(&wire.Result{Outcome: "cancelled"}, nil)
		}
	case <-time.After(f.jobDuration):
		outcome := "completed"
		if a.Number <= f.failuresPerJob {
			outcome = "failed"
		}
		a.Finish(&wire.Result{Outcome: outcome}, nil)
	}
}

func (f *runnerFixture) captureReport(msgs ...wire.Message) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if m := msgs[0].Ticks; m != nil {
		f.lastReport = m
	}
}

func (f *runnerFixture) deliverToRunner(m wire.Message) {
	f.runner.Receive(&m)
	synctest.Wait()
}

// sendSchedules sends the schedule as a leader that has recorded nothing of it.
func (f *runnerFixture) sendSchedules() {
	f.scheduleRow.Rev++
	text, err := json.Marshal(&f.scheduleRow)
	f.must(err)
	f.deliverToRunner(wire.Message{Schedules: &wire.Schedules{LeaderUnixMillis: int64(now()), LocalSchedules: []wire.LocalSchedule{{ScheduleJSON: text, RecordedThroughMillis: int64(f.startedAt)}}}})
}

// advancePastMinute moves the bubble's clock to half past a minute.
func (f *runnerFixture) advancePastMinute(minute time.Duration) {
	<-time.After(time.Until(f.startedAt.Time().Add(minute*time.Minute + 30*time.Second)))
	synctest.Wait()
}

// ackAndExpectReports connects, acknowledges all there is, and compares it.
func (f *runnerFixture) ackAndExpectReports(want string) {
	f.t.Helper()
	var got []string
	f.deliverToRunner(wire.Message{Welcome: new(wire.Welcome)})
	for {
		f.mu.Lock()
		m := f.lastReport
		f.lastReport = nil
		f.mu.Unlock()
		if m == nil {
			break
		}
		for _, t := range m.Ticks {
			fields := []string{fmt.Sprint(f.minutesSinceStart(t.PlannedMillis)), t.Action}
			if t.LastPlannedMillis != 0 {
				fields[0] += fmt.Sprint("-", f.minutesSinceStart(t.LastPlannedMillis))
			}
			if t.Job != nil {
				fields = fields[:1]
				for _, at := range t.Job.Attempts {
					fields = append(fields, at.Outcome)
				}
			}
			got = append(got, strings.Join(fields, " "))
		}
		f.deliverToRunner(wire.Message{TicksAck: &wire.TicksAck{ReportSeq: m.ReportSeq}})
	}
	if got := strings.Join(got, ", "); got != want {
		f.t.Errorf("reported %q, want %q", got, want)
	}
}

func (f *runnerFixture) filesWithSuffix(suffix string) []string {
	names, err := filepath.Glob(filepath.Join(f.cfg.Dir, "*"+suffix))
	f.must(err)
	return names
}

func TestRunner(t *testing.T) {
	killedInTheFirst := func(b *runnerFixture) {
		b.advancePastMinute(1)
		b.killRunner()
		b.startRunner()
		b.advancePastMinute(2)
	}
	overlap := func(p job.OverlapPolicy) func(*runnerFixture) {
		return func(b *runnerFixture) {
			b.scheduleRow.Overlap, b.scheduleRow.End, b.jobDuration = p, b.startedAt.Add(4*job.Minute), 130*time.Second
		}
	}
	wait := func(b *runnerFixture) { b.advancePastMinute(6) }
	for _, tt := range []struct {
		name        string
		setup, play func(*runnerFixture)
		// An execution with a + came with a checkpoint.
		executed, reported string
	}{
		{
			name: "a process goes on without a connection, and catches up",
			play: func(b *runnerFixture) {
				b.advancePastMinute(1)
				b.killRunner()
				b.advancePastMinute(4)
				b.startRunner()
				b.advancePastMinute(5)
			},
			executed: "1 4 5", reported: "1 completed, 2-3 missed, 4 completed, 5 completed",
		},
		{
			name: "what was acknowledged does not fire again",
			play: func(b *runnerFixture) {
				b.advancePastMinute(1)
				b.ackAndExpectReports("1 completed")
				b.killRunner()
				b.startRunner()
				b.advancePastMinute(2)
			},
			executed: "1 2", reported: "2 completed",
		},
		{
			name:  "a killed attempt is made again",
			setup: func(b *runnerFixture) { b.jobDuration = 40 * time.Second }, play: killedInTheFirst,
			executed: "1 1+ 2", reported: "1 lost completed",
		},
		{
			name:  "but not when there may be only one",
			setup: func(b *runnerFixture) { b.jobDuration, b.scheduleRow.Template.MaxAttempts = 40*time.Second, 1 }, play: killedInTheFirst,
			executed: "1 2", reported: "1 lost",
		},
		{
			name:  "failures are tried again up to max_attempts",
			setup: func(b *runnerFixture) { b.failuresPerJob, b.scheduleRow.Template.MaxAttempts = 9, 2 }, play: func(b *runnerFixture) { b.advancePastMinute(1) },
			executed: "1 1+", reported: "1 failed failed",
		},
		{name: "overlap allow", setup: overlap(job.OverlapAllow), play: wait, executed: "1 2 3", reported: "1 completed, 2 completed, 3 completed"},
		{name: "overlap skip", setup: overlap(job.OverlapSkip), play: wait, executed: "1", reported: "1 completed, 2 skipped, 3 skipped"},
		{name: "overlap queue_one", setup: overlap(job.OverlapQueueOne), play: wait, executed: "1 2", reported: "1 completed, 2 completed, 3 skipped"},
		{name: "overlap cancel_running", setup: overlap(job.OverlapCancelRunning), play: wait, executed: "1 2 3", reported: "1 cancelled, 2 cancelled, 3 completed"},
		{
			name:     "nothing fires while the folder is full",
			setup:    func(b *runnerFixture) { b.cfg.MaxTickBytes = diskBlockSize },
			play:     wait,
			executed: "1 6", reported: "1 completed, 2-5 missed, 6 completed",
		},
		{
			name: "nor while it can't be written",
			play: func(b *runnerFixture) {
				b.must(os.Rename(b.cfg.Dir, b.cfg.Dir+"-away"))
				b.advancePastMinute(3)
				b.must(os.Rename(b.cfg.Dir+"-away", b.cfg.Dir))
				b.advancePastMinute(4)
			},
			executed: "3 4", reported: "1-2 missed, 3 completed, 4 completed",
		},
		{
			name: "a new folder executes nothing that the lost one may have",
			play: func(b *runnerFixture) {
				b.advancePastMinute(2)
				b.killRunner()
				b.cfg.Dir = b.t.TempDir()
				b.startRunner()
				b.sendSchedules()
				b.advancePastMinute(3)
			},
			executed: "1 2 3", reported: "1-2 unknown, 3 completed",
		},
		{
			name: "damaged files cost only what was in them",
			play: func(b *runnerFixture) {
				b.advancePastMinute(2)
				b.killRunner()
				b.must(errors.Join(os.Truncate(b.filesWithSuffix(tickFileSuffix)[1], 30), os.Truncate(b.filesWithSuffix(scheduleFileSuffix)[0], 0)))
				b.startRunner()
				b.sendSchedules()
			},
			executed: "1 2", reported: "1 completed, 2 unknown",
		},
		{
			name: "a pause counts from when the agent hears of it, and ends by itself",
			play: func(b *runnerFixture) {
				b.advancePastMinute(1)
				b.scheduleRow.Paused, b.scheduleRow.PausedUntil = true, now().Add(2*job.Minute)
				b.sendSchedules()
				b.advancePastMinute(4)
			},
			executed: "1 4", reported: "1 completed, 2-3 paused, 4 completed",
		},
		{
			name:  "a pause gives up the tick that waits for another one",
			setup: overlap(job.OverlapQueueOne),
			play: func(b *runnerFixture) {
				b.advancePastMinute(2)
				b.scheduleRow.Paused = true
				b.sendSchedules()
				b.advancePastMinute(6)
			},
			executed: "1", reported: "1 completed, 2 paused",
		},
		{
			name: "a process hears what has changed before it catches up",
			play: func(b *runnerFixture) {
				b.advancePastMinute(1)
				b.killRunner()
				b.advancePastMinute(4)
				b.startRunner()
				synctest.Wait()
				b.scheduleRow.Paused = true
				b.sendSchedules()
				b.advancePastMinute(5)
			},
			executed: "1", reported: "1 completed",
		},
		{
			name:  "new times plan nothing in the past",
			setup: func(b *runnerFixture) { b.scheduleRow.Expressions = []string{"@daily"} },
			play: func(b *runnerFixture) {
				b.advancePastMinute(3)
				b.scheduleRow.Expressions = []string{"* * * * *"}
				b.sendSchedules()
				b.advancePastMinute(4)
			},
			executed: "4", reported: "4 completed",
		},
		{
			name: "a removed schedule leaves nothing",
			play: func(b *runnerFixture) {
				b.advancePastMinute(1)
				b.deliverToRunner(wire.Message{Schedules: new(wire.Schedules)})
				b.advancePastMinute(3)
				if left := b.filesWithSuffix(""); len(left) > 0 {
					b.t.Errorf("left: %v", left)
				}
			},
			executed: "1",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := &runnerFixture{t: t, startedAt: now(), scheduleRow: job.Schedule{ID: 7, Name: "s"}}
				b.scheduleRow.Expressions, b.scheduleRow.Template.Type = []string{"* * * * *"}, "t"
				model.NormalizeScheduleSpec(&b.scheduleRow.ScheduleSpec)
				b.cfg = Config{
					Dir: t.TempDir(), MaxTickBytes: 1 << 20, MaxConcurrentAttempts: 4, ExecuteAttempt: b.fakeExecuteAttempt, SendToNode: b.captureReport,
					SupersededCause: errors.New("superseded"), Log: slog.New(slog.DiscardHandler),
				}
				if tt.setup != nil {
					tt.setup(b)
				}
				b.startRunner()
				b.sendSchedules()
				tt.play(b)
				b.ackAndExpectReports(tt.reported)
				b.killRunner()
				if got := strings.Join(b.executedTickLabels, " "); got != tt.executed {
					t.Errorf("executed %q, want %q", got, tt.executed)
				}
			})
		})
	}
}
