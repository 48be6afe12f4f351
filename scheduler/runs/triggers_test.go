package runs

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/model"
)

const pauseTriggerYAML = "triggers: [{name: paused, event: {type: queue.paused}}], "

func TestTriggerIgnoresEarlierEvents(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, triggers: [{webhook: {name: h}}], steps: [{job: one}]}", func(b *harness) {
		b.MustApply(&command.SetQueue{Queue: "before", Paused: true})
		b.setWorkflow("w", pauseTriggerYAML+"steps: [{job: one}]")
		b.MustApply(&command.SetQueue{Queue: "after", Paused: true})
		b.executeJobsAndWant("[one ]")
	})
}

func TestTriggerOutlivesAVersion(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, "+pauseTriggerYAML+"steps: [{job: one}]}", func(b *harness) {
		b.stopTerm()
		b.MustApply(&command.SetQueue{Queue: "q", Paused: true})
		b.setWorkflow("w", pauseTriggerYAML+"steps: [{job: two}]")
		b.startTerm()
		b.executeJobsAndWant("[two ]")
	})
}

// A new workflow and its first event are read from the feed together.
func TestTriggerSetWhileTheLeaderIsBehind(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, "+pauseTriggerYAML+"steps: [{log: x}]}", func(b *harness) {
		synctest.Wait()
		b.SetRejectHook(func(items []command.Item) error {
			if _, ok := items[0].Command.(*command.StartRun); ok {
				if len(items) > 1 {
					b.t.Error("the place in the feed is proposed with a run that may be refused")
				}
				return job.Errorf(job.Overloaded, "busy", "not now")
			}
			return nil
		})
		b.MustApply(&command.SetQueue{Queue: "first", Paused: true})
		synctest.Wait()
		b.setWorkflow("other", pauseTriggerYAML+"steps: [{job: two}]")
		b.MustApply(&command.SetQueue{Queue: "second", Paused: true})
		b.SetRejectHook(nil)
		time.Sleep(time.Minute)
		b.executeJobsAndWant("[two ]")
	})
}

func TestTriggerIgnoresItsOwnJobs(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, triggers: [{event: {type: [job.completed, run.ended]}}], steps: [{workflow: other}]}", func(b *harness) {
		b.setWorkflow("other", "steps: [{job: one}]")
		b.startRun("{}")
		b.executePendingJobs()
		if jobs := b.executePendingJobs(); len(jobs) > 0 {
			b.t.Error("the workflow has triggered itself")
		}
	})
}

func TestRunWithItemsEndsOnce(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, steps: [{foreach: [1, 2], steps: [{log: x}]}]}", func(b *harness) {
		b.setWorkflow("other", `triggers: [{event: {type: run.ended, if: "${{ event.subject.name == 'w' && event.detail == 'completed' }}"}}], steps: [{job: after}]`)
		synctest.Wait()
		b.startRun("{}")
		b.executeJobsAndWant("[after ]")
	})
}

func TestTriggerBacklogSurvivesARestore(t *testing.T) {
	runTestOnce(t, "{workflow: w, "+pauseTriggerYAML+"steps: [{job: one}]}", true, func(b *harness) {
		b.setWorkflow("waiter", "steps: [{wait: {event: {type: queue.resumed}}}]")
		waiter := b.MustApply(&command.StartRun{Spec: job.RunSpec{Workflow: "waiter", Version: 1, Depth: 1}})[0].Job
		b.MustApply(&command.SetQueue{Queue: "processed", Paused: true})
		b.executeJobsAndWant("[one ]")
		b.stopTerm()
		b.MustApply(&command.SetQueue{Queue: "a", Paused: true}, &command.SetQueue{Queue: "b", Paused: true}, &command.SetQueue{Queue: "b"})

		// The second backup is made before any leader has seen the first restore.
		b.Restore(b.Backup())
		b.Restore(b.Backup())
		if _, err := b.Machine.Feed().Subscribe(job.EventID{}).Next(b.t.Context()); !feed.IsTrimmed(err) {
			b.t.Errorf("a client reads events from before the restore: %v", err)
		}
		b.startTerm()
		b.executeJobsAndWant("[one  one ]")
		b.executeJobsAndWantOutcome(waiter, job.RunCompleted, "")

		b.stopTerm()
		b.startTerm()
		b.executeJobsAndWant("[]")
		if triggerErr := b.Machine.Workflow("w").TriggerError; triggerErr != "" {
			b.t.Errorf("trigger error: %s", triggerErr)
		}
	})
}

// growFeed stores about the given number of bytes of events that no trigger matches.
func (h *harness) growFeed(size int64) {
	h.t.Helper()
	for target, n := h.Machine.Stats().FeedBytes+size, 0; h.Machine.Stats().FeedBytes < target; {
		commands := make([]command.Command, 500)
		for i := range commands {
			n++
			commands[i] = &command.SetNamespace{Name: "filler", Description: fmt.Sprintf("%0250d", n)}
		}
		h.MustApply(commands...)
		if err := h.Machine.Flush(h.t.Context()); err != nil {
			h.t.Fatal(err)
		}
	}
}

// trimFeed trims the feed as the retention service does, and returns the feed's size.
func (h *harness) trimFeed(waitsSeen uint64) int64 {
	h.t.Helper()
	if through, ok := h.Machine.FeedTrimIndex(waitsSeen); ok {
		h.MustApply(&command.TrimFeed{ThroughIndex: through})
	}
	if err := h.Machine.Flush(h.t.Context()); err != nil {
		h.t.Fatal(err)
	}
	return h.Machine.Stats().FeedBytes
}

func TestFeedIsKeptForLaggingTriggers(t *testing.T) {
	const limit = 1 << 20
	lagging := func(t *testing.T, f func(b *harness)) {
		runTestOnce(t, "{workflow: w, "+pauseTriggerYAML+"steps: [{job: one}]}", false, func(b *harness) {
			b.stopTerm()
			b.MustApply(&command.SetSettings{Set: []model.SettingValue{{Name: "event_feed_size", Value: limit}}}, &command.SetQueue{Queue: "q", Paused: true})
			f(b)
		})
	}
	for _, restore := range []bool{false, true} {
		t.Run(fmt.Sprintf("within the backlog limit, restore %t", restore), func(t *testing.T) {
			lagging(t, func(b *harness) {
				b.growFeed(limit + 1)
				if restore {
					b.Restore(b.Backup())
				}
				b.trimFeed(math.MaxUint64)
				b.startTerm()
				b.executeJobsAndWant("[one ]")

				b.growFeed(1)
				time.Sleep(2 * triggerCursorSaveInterval)
				if size := b.trimFeed(math.MaxUint64); size > limit {
					b.t.Errorf("the feed still has %d bytes after the trigger caught up", size)
				}
			})
		})
	}
	t.Run("beyond the backlog limit", func(t *testing.T) {
		lagging(t, func(b *harness) {
			b.growFeed(4*limit + 1)
			b.Restore(b.Backup()) // empties the in-memory feed
			b.growFeed(1)
			b.growFeed(1) // the newest entry is never trimmed
			if size := b.trimFeed(math.MaxUint64); size > 4*limit {
				b.t.Errorf("the feed has %d bytes", size)
			}
			b.startTerm()
			b.executeJobsAndWant("[]")
			if triggerErr := b.Machine.Workflow("w").TriggerError; !strings.Contains(triggerErr, "missed events") {
				b.t.Errorf("trigger error = %q", triggerErr)
			}
		})
	})
}

func TestFeedIsKeptForWaitSteps(t *testing.T) {
	const limit = 1 << 20
	source := "{workflow: w, steps: [{wait: {event: {type: queue.paused}}}, {job: one}, {wait: {event: {type: queue.resumed}}}]}"
	runTestOnce(t, source, false, func(b *harness) {
		b.MustApply(&command.SetSettings{Set: []model.SettingValue{{Name: "event_feed_size", Value: limit}}})
		b.startRun("{}")
		synctest.Wait()
		b.stopTerm()
		b.MustApply(&command.SetQueue{Queue: "q", Paused: true})
		b.growFeed(limit + 1)
		b.Restore(b.Backup()) // empties the in-memory feed
		b.trimFeed(b.service.EventWaitIndex())
		b.startTerm()
		b.executeJobsAndWant("[one ]")

		// A step that has processed the feed does not hold it back, however long it waits.
		b.growFeed(limit + 1)
		b.growFeed(1) // the entry at the position is kept
		synctest.Wait()
		if size := b.trimFeed(b.service.EventWaitIndex()); size > limit {
			b.t.Errorf("the feed still has %d bytes after the step caught up", size)
		}
	})
}

func TestTriggerLimitAppliesOnlyToNewDefinitions(t *testing.T) {
	source := func(triggers int) string {
		return "workflow: w\nsteps: [{log: x}]\ntriggers:\n" + strings.Repeat("- event: {type: queue.paused}\n", triggers)
	}
	runTestOnce(t, source(20), false, func(b *harness) {
		tooMany := []byte(source(21))
		b.MustApply(&command.SetWorkflow{Name: "w", Source: tooMany, HasTriggers: true})
		if d, err := b.definitions.Get(b.t.Context(), "w", 2); err != nil || len(d.Triggers) != 21 {
			b.t.Errorf("the stored definition did not load with all its triggers: %v", err)
		}
		_, problems := b.definitions.Parse(b.t.Context(), tooMany)
		if len(problems) != 1 || !strings.Contains(problems[0].Message, "21 triggers, and the limit is 20") {
			b.t.Errorf("problems = %v", problems)
		}
	})
}
