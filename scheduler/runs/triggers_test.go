package runs

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

const pauseTriggerYAML = "triggers: [{name: paused, event: {type: queue.paused}}], "

func TestTriggerIgnoresEarlierEvents(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, triggers: [{webhook: {name: h}}], steps: [{job: one}]}", func(h *harness) {
		h.MustApply(&command.PauseQueue{Queue: "before", Paused: true})
		h.setWorkflow("w", pauseTriggerYAML+"steps: [{job: one}]")
		h.MustApply(&command.PauseQueue{Queue: "after", Paused: true})
		h.executeJobsAndWant("[one ]")
	})
}

func TestTriggerOutlivesAVersion(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, "+pauseTriggerYAML+"steps: [{job: one}]}", func(h *harness) {
		h.stopTerm()
		h.MustApply(&command.PauseQueue{Queue: "q", Paused: true})
		h.setWorkflow("w", pauseTriggerYAML+"steps: [{job: two}]")
		h.startTerm()
		h.executeJobsAndWant("[two ]")
	})
}

// An event is matched against the triggers of the version that was the latest when it occurred,
// however many versions were stored before the leader processes it.
func TestTriggerBacklogAcrossVersions(t *testing.T) {
	const (
		paused  = `{event: {type: queue.paused}, input: "${{ event.subject.name }}"}`
		named   = `{name: n, event: {type: queue.paused}, input: "${{ event.subject.name }}"}`
		other   = `{event: {type: queue.resumed}}`
		webhook = `{webhook: {name: h}}`
	)
	tests := []struct {
		name string
		// versions holds the triggers of each version. After version i is stored, the queue qi is paused.
		versions []string
		want     string
	}{
		{"moved down", []string{paused, other + "," + paused}, "q0 q1"},
		{"moved up", []string{other + "," + paused, paused}, "q0 q1"},
		{"moved twice", []string{paused, other + "," + paused, paused}, "q0 q1 q2"},
		{"swapped", []string{paused + "," + other, other + "," + paused}, "q0 q1"},
		{"renamed", []string{paused, named}, "q0 q1"},
		{"added", []string{webhook, webhook + "," + named, named}, "q1 q2"},
		{"removed and restored", []string{named, other, named}, "q0 q2"},
	}
	for _, tt := range tests {
		for _, replay := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, replay %t", tt.name, replay), func(t *testing.T) {
				runTestOnce(t, "{workflow: w, steps: [{log: x}]}", false, func(h *harness) {
					if replay { // the first leader starts runs, but never commits its position
						h.SetRejectHook(func(items []command.Item) error {
							if _, ok := items[0].Command.(*command.AdvanceTriggerCursor); ok {
								return job.Errorf(job.Overloaded, "busy", "not now")
							}
							return nil
						})
					} else {
						h.stopTerm()
					}
					for i, triggers := range tt.versions {
						h.setWorkflow("w", "triggers: ["+triggers+`], steps: [{job: one, with: "${{ input }}"}]`)
						synctest.Wait()
						h.MustApply(&command.PauseQueue{Queue: fmt.Sprint("q", i), Paused: true})
						synctest.Wait()
					}
					if replay {
						h.stopTerm()
						h.SetRejectHook(nil)
					}
					h.startTerm()
					jobs := h.executeAllJobs()
					slices.Sort(jobs)
					if got := strings.NewReplacer("one ", "", `"`, "").Replace(strings.Join(jobs, " ")); got != tt.want {
						h.t.Errorf("started runs for %q, want %q", got, tt.want)
					}
				})
			})
		}
	}
}

// A trigger must fire even if the leader reads both the workflow's creation and the first matching
// event in a single batch from the feed.
func TestTriggerSetWhileTheLeaderIsBehind(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, "+pauseTriggerYAML+"steps: [{log: x}]}", func(h *harness) {
		synctest.Wait()
		h.SetRejectHook(func(items []command.Item) error {
			if _, ok := items[0].Command.(*command.StartRun); ok {
				if len(items) > 1 {
					h.t.Error("the feed position was proposed together with a run that may be rejected")
				}
				return job.Errorf(job.Overloaded, "busy", "not now")
			}
			return nil
		})
		h.MustApply(&command.PauseQueue{Queue: "first", Paused: true})
		synctest.Wait()
		h.setWorkflow("other", pauseTriggerYAML+"steps: [{job: two}]")
		h.MustApply(&command.PauseQueue{Queue: "second", Paused: true})
		h.SetRejectHook(nil)
		time.Sleep(time.Minute)
		h.executeJobsAndWant("[two ]")
	})
}

func TestTriggerIgnoresItsOwnJobs(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, triggers: [{event: {type: [job.completed, run.ended]}}], steps: [{workflow: other}]}", func(h *harness) {
		h.setWorkflow("other", "steps: [{job: one}]")
		h.startRun("{}")
		h.executePendingJobs()
		if jobs := h.executePendingJobs(); len(jobs) > 0 {
			h.t.Error("the workflow triggered itself")
		}
	})
}

func TestRunWithItemsEndsOnce(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, steps: [{foreach: [1, 2], steps: [{log: x}]}]}", func(h *harness) {
		h.setWorkflow("other", `triggers: [{event: {type: run.ended, if: "${{ event.subject.name == 'w' && event.detail == 'completed' }}"}}], steps: [{job: after}]`)
		synctest.Wait()
		h.startRun("{}")
		h.executeJobsAndWant("[after ]")
	})
}

func TestTriggerBacklogSurvivesARestore(t *testing.T) {
	runTestOnce(t, "{workflow: w, "+pauseTriggerYAML+"steps: [{job: one}]}", true, func(h *harness) {
		h.setWorkflow("waiter", "steps: [{wait: {event: {type: queue.resumed}}}]")
		waiter := h.MustApply(&command.StartRun{Spec: model.RunSpec{Workflow: "waiter", Version: 1, Depth: 1}})[0].Job
		h.MustApply(&command.PauseQueue{Queue: "processed", Paused: true})
		h.executeJobsAndWant("[one ]")
		h.stopTerm()
		h.MustApply(&command.PauseQueue{Queue: "a", Paused: true}, &command.PauseQueue{Queue: "b", Paused: true}, &command.PauseQueue{Queue: "b"})

		// Back up and restore twice, with no leader in between. The events that the triggers have
		// not processed yet must survive both restores. The second backup is from another cluster,
		// so its restore raises the workflow's revision.
		h.Restore(h.Backup())
		foreign := h.Backup()
		h.MustApply(&command.InitCluster{ClusterID: "other", PreviousClusterID: h.Machine.ClusterID()})
		h.Restore(foreign)
		if _, err := h.Machine.Feed().Subscribe(job.EventID{}).Next(h.t.Context()); !feed.IsTrimmed(err) {
			h.t.Errorf("reading events from before the restore: error = %v, want a trimmed-feed error", err)
		}
		h.startTerm()
		h.executeJobsAndWant("[one  one ]")
		h.executeJobsAndWantOutcome(waiter, job.RunCompleted, "")

		h.stopTerm()
		h.startTerm()
		h.executeJobsAndWant("[]")
		if triggerErr := h.Machine.Workflow("w").TriggerError; triggerErr != "" {
			h.t.Errorf("trigger error: %s", triggerErr)
		}
	})
}

// growFeed grows the feed by at least the given number of bytes, using events that no trigger
// matches.
func (h *harness) growFeed(size int64) {
	h.t.Helper()
	for target, n := h.Machine.Feed().SizeOnDisk()+size, 0; h.Machine.Feed().SizeOnDisk() < target; {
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
	return h.Machine.Feed().SizeOnDisk()
}

func TestFeedIsKeptForLaggingTriggers(t *testing.T) {
	testenv.SkipIfShort(t)
	const limit = 1 << 20
	lagging := func(t *testing.T, f func(h *harness)) {
		runTestOnce(t, "{workflow: w, "+pauseTriggerYAML+"steps: [{job: one}]}", false, func(h *harness) {
			h.stopTerm()
			h.MustApply(&command.SetSettings{Set: []model.SettingValue{{Name: "event_feed_size", Value: limit}}}, &command.PauseQueue{Queue: "q", Paused: true})
			f(h)
		})
	}
	for _, restore := range []bool{false, true} {
		t.Run(fmt.Sprintf("within the backlog limit, restore %t", restore), func(t *testing.T) {
			lagging(t, func(h *harness) {
				h.growFeed(limit + 1)
				if restore {
					h.Restore(h.Backup())
				}
				h.trimFeed(math.MaxUint64)
				h.startTerm()
				h.executeJobsAndWant("[one ]")

				h.growFeed(1)
				time.Sleep(2 * triggerCursorSaveInterval)
				if size := h.trimFeed(math.MaxUint64); size > limit {
					h.t.Errorf("the feed still has %d bytes after the trigger caught up", size)
				}
			})
		})
	}
	t.Run("beyond the backlog limit", func(t *testing.T) {
		lagging(t, func(h *harness) {
			h.setWorkflow("w", "triggers: [{event: {type: queue.resumed}}], steps: [{job: two}]")
			h.growFeed(4*limit + 1)
			h.Restore(h.Backup()) // empties the in-memory feed
			h.growFeed(1)
			h.growFeed(1) // add another entry, because the newest entry is never trimmed
			if size := h.trimFeed(math.MaxUint64); size > 4*limit {
				h.t.Errorf("the feed has %d bytes, want at most four times event_feed_size", size)
			}
			h.startTerm()
			h.executeJobsAndWant("[]")
			if triggerErr := h.Machine.Workflow("w").TriggerError; !strings.Contains(triggerErr, "missed events") {
				h.t.Errorf("trigger error = %q, want a report of missed events", triggerErr)
			}

			// The new version takes effect, although its workflow.set event was trimmed.
			h.MustApply(&command.PauseQueue{Queue: "q"})
			h.executeJobsAndWant("[two ]")
		})
	})
}

func TestFeedIsKeptForWaitSteps(t *testing.T) {
	const limit = 1 << 20
	source := "{workflow: w, steps: [{wait: {event: {type: queue.paused}}}, {job: one}, {wait: {event: {type: queue.resumed}}}]}"
	runTestOnce(t, source, false, func(h *harness) {
		h.MustApply(&command.SetSettings{Set: []model.SettingValue{{Name: "event_feed_size", Value: limit}}})
		h.startRun("{}")
		synctest.Wait()
		h.stopTerm()
		h.MustApply(&command.PauseQueue{Queue: "q", Paused: true})
		h.growFeed(limit + 1)
		h.Restore(h.Backup()) // empties the in-memory feed
		h.trimFeed(h.service.EventWaitIndex())
		h.startTerm()
		h.executeJobsAndWant("[one ]")

		// A waiting step that has caught up with the feed does not prevent trimming, however long
		// it waits.
		h.growFeed(limit + 1)
		h.growFeed(1) // advance the step's feed position, because trimming keeps the entry at that position
		synctest.Wait()
		if size := h.trimFeed(h.service.EventWaitIndex()); size > limit {
			h.t.Errorf("the feed still has %d bytes after the step caught up", size)
		}
	})
}

func TestTriggerLimit(t *testing.T) {
	source := func(triggers int) string {
		return "workflow: w\nsteps: [{log: x}]\ntriggers:\n" + strings.Repeat("- event: {type: queue.paused}\n", triggers)
	}
	runTestOnce(t, source(20), false, func(h *harness) {
		_, problems := h.definitions.Parse(h.t.Context(), []byte(source(21)))
		if len(problems) != 1 || !strings.Contains(problems[0].Message, "21 triggers, and the limit is 20") {
			h.t.Errorf("problems = %v, want one about the trigger limit", problems)
		}
	})
}
