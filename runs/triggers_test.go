package runs

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/command"
	"github.com/orrery-io/orrery/job"
)

const onPause = "triggers: [{name: paused, event: {type: queue.paused}}], "

func TestTriggerIgnoresThePast(t *testing.T) {
	play(t, "{workflow: w, triggers: [{webhook: {name: h}}], steps: [{job: one}]}", func(b *bundle) {
		b.Record(&command.SetQueue{Queue: "before", Paused: true})
		b.set("w", onPause+"steps: [{job: one}]")
		b.Record(&command.SetQueue{Queue: "after", Paused: true})
		b.wantDone("[one ]")
	})
}

func TestTriggerOutlivesAVersion(t *testing.T) {
	play(t, "{workflow: w, "+onPause+"steps: [{job: one}]}", func(b *bundle) {
		b.stop()
		b.Record(&command.SetQueue{Queue: "q", Paused: true})
		b.set("w", onPause+"steps: [{job: two}]")
		b.lead()
		b.wantDone("[two ]")
	})
}

// A new workflow and its first event are read from the feed together.
func TestTriggerSetWhileTheLeaderIsBehind(t *testing.T) {
	play(t, "{workflow: w, "+onPause+"steps: [{log: x}]}", func(b *bundle) {
		synctest.Wait()
		b.Refuse(func(items []command.Item) error {
			if _, ok := items[0].Command.(*command.StartRun); ok {
				if len(items) > 1 {
					b.t.Error("the place in the feed is proposed with a run that may be refused")
				}
				return job.Errorf(job.Overloaded, "busy", "not now")
			}
			return nil
		})
		b.Record(&command.SetQueue{Queue: "first", Paused: true})
		synctest.Wait()
		b.set("other", onPause+"steps: [{job: two}]")
		b.Record(&command.SetQueue{Queue: "second", Paused: true})
		b.Refuse(nil)
		time.Sleep(time.Minute)
		b.wantDone("[two ]")
	})
}

func TestTriggerIgnoresItsOwnJobs(t *testing.T) {
	play(t, "{workflow: w, triggers: [{event: {type: [job.completed, run.ended]}}], steps: [{workflow: other}]}", func(b *bundle) {
		b.set("other", "steps: [{job: one}]")
		b.start("{}")
		b.round()
		if jobs := b.round(); len(jobs) > 0 {
			b.t.Error("the workflow has triggered itself")
		}
	})
}

func TestRunWithItemsEndsOnce(t *testing.T) {
	play(t, "{workflow: w, steps: [{foreach: [1, 2], steps: [{log: x}]}]}", func(b *bundle) {
		b.set("other", `triggers: [{event: {type: run.ended, if: "${{ event.subject.name == 'w' && event.detail == 'completed' }}"}}], steps: [{job: after}]`)
		synctest.Wait()
		b.start("{}")
		b.wantDone("[after ]")
	})
}
