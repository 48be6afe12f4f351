package runs

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

const waitForPauseWorkflow = "{workflow: w, steps: [{wait: {event: {type: queue.paused, if: \"${{ event.subject.name == 'q' }}\"}, timeout: 1m}}]}"

func (h *harness) wantWaitOutcome(id job.ID, state job.RunState, message string) {
	h.t.Helper()
	synctest.Wait()
	if r := h.getRun(id); r.State != state || message != "" && !strings.Contains(r.Error.Message, message) {
		h.t.Errorf("run %d is %s with error %+v, want %s and %q", id, r.State, r.Error, state, message)
	}
}

func TestWaitDeadlineUsesEventTime(t *testing.T) {
	// Each function keeps the matcher from working until the function that it returns is called.
	lags := map[string]func(b *harness) func(){
		"busy matcher": func(b *harness) func() {
			slot := b.service.activeTerm.Load().eventWaits.matchSemaphore
			slot <- struct{}{}
			return func() { <-slot }
		},
		"leader change": func(b *harness) func() {
			b.stopTerm()
			return b.startTerm
		},
		"restore": func(b *harness) func() {
			b.stopTerm()
			return func() {
				b.Restore(b.Backup())
				b.startTerm()
			}
		},
	}
	for name, lag := range lags {
		t.Run(name, func(t *testing.T) {
			runTestInBothModes(t, waitForPauseWorkflow, func(b *harness) {
				late := b.startRun("{}")
				time.Sleep(40 * time.Second)
				inTime := b.startRun("{}")
				synctest.Wait()
				catchUp := lag(b)
				time.Sleep(40 * time.Second)
				b.MustApply(&command.SetQueue{Queue: "q", Paused: true})
				time.Sleep(time.Minute)
				catchUp()
				b.wantWaitOutcome(inTime, job.RunCompleted, "")
				b.wantWaitOutcome(late, job.RunFailed, "nothing came within")

				none := b.startRun("{}")
				synctest.Wait()
				catchUp = lag(b)
				b.MustApply(&command.SetQueue{Queue: "other", Paused: true})
				time.Sleep(2 * time.Minute)
				catchUp()
				b.wantWaitOutcome(none, job.RunFailed, "nothing came within")
			})
		})
	}
}

func TestCostlyWaitsFailAlone(t *testing.T) {
	// The condition is charged about 200,000 steps and is never true.
	condition := `"${{ range(1000).exists(i, '` + strings.Repeat("a", 2000) + `'.size() == i) }}"`
	runTestOnce(t, "{workflow: w, steps: [{wait: {event: {type: queue.paused, if: "+condition+"}}}]}", false, func(b *harness) {
		b.setWorkflow("cheap", "steps: [{wait: {event: {type: queue.paused}}}]")
		var costly []job.ID
		for range 40 {
			costly = append(costly, b.startRun("{}"))
		}
		cheap := b.startRunOfWorkflow("cheap")
		synctest.Wait()
		b.MustApply(&command.SetQueue{Queue: "q", Paused: true})
		b.wantWaitOutcome(cheap, job.RunCompleted, "")
		failed := 0
		for _, id := range costly {
			if b.getRun(id).State != job.RunRunning {
				failed++
				b.wantWaitOutcome(id, job.RunFailed, "exceed their work limit")
			}
		}
		if failed == 0 || failed == len(costly) {
			b.t.Errorf("%d of %d costly waits failed, want only those beyond the reserve", failed, len(costly))
		}
	})
}

func TestWaitConditionErrors(t *testing.T) {
	for condition, want := range map[string]job.RunState{
		"event.missing == 1": job.RunRunning,
		"range(4000).exists(i, '" + strings.Repeat("a", 2000) + "'.size() == -i)": job.RunFailed,
	} {
		runTestOnce(t, `{workflow: w, steps: [{wait: {event: {type: queue.paused, if: "`+condition+`"}}}]}`, false, func(b *harness) {
			id := b.startRun("{}")
			synctest.Wait()
			b.MustApply(&command.SetQueue{Queue: "q", Paused: true})
			b.wantWaitOutcome(id, want, "")
		})
	}
}

func TestManyCheapWaitsNeitherFailNorDelayOthers(t *testing.T) {
	// Each comparison is charged about 2,000 steps, and all of them together more than the reserve.
	const waits, events = 50, 100
	condition := `"${{ !range(10).exists(i, '` + strings.Repeat("a", 2000) + `'.size() == i) && event.subject.name == 'last' }}"`
	runTestOnce(t, "{workflow: w, steps: [{wait: {event: {type: queue.paused, if: "+condition+"}}}]}", false, func(b *harness) {
		b.setWorkflow("other", "steps: [{wait: {event: {type: queue.resumed}}}]")
		var ids []job.ID
		for range waits {
			ids = append(ids, b.startRun("{}"))
		}
		other := b.startRunOfWorkflow("other")
		synctest.Wait()
		var first atomic.Int64
		b.SetRejectHook(func(items []command.Item) error {
			if c, ok := items[0].Command.(*command.TellRun); ok {
				first.CompareAndSwap(0, int64(c.Run))
			}
			return nil
		})
		var commands []command.Command
		for i := range events {
			commands = append(commands, &command.SetQueue{Queue: fmt.Sprint("q", i), Paused: true})
		}
		slot := b.service.activeTerm.Load().eventWaits.matchSemaphore
		slot <- struct{}{}
		b.MustApply(append(commands, &command.SetQueue{Queue: "last", Paused: true})...)
		synctest.Wait()
		b.MustApply(&command.SetQueue{Queue: "last"})
		synctest.Wait()
		<-slot
		for _, id := range append(ids, other) {
			b.wantWaitOutcome(id, job.RunCompleted, "")
		}
		if got := job.ID(first.Load()); got != other {
			b.t.Errorf("run %d received its event first, want run %d of the workflow without a backlog", got, other)
		}
	})
}

func TestWaitFailsIfItsEventsWereTrimmed(t *testing.T) {
	runTestOnce(t, waitForPauseWorkflow, false, func(b *harness) {
		const limit = 1 << 20
		b.MustApply(&command.SetSettings{Set: []model.SettingValue{{Name: "event_feed_size", Value: limit}}})
		id := b.startRun("{}")
		synctest.Wait()
		slot := b.service.activeTerm.Load().eventWaits.matchSemaphore
		slot <- struct{}{}
		b.MustApply(&command.SetQueue{Queue: "q", Paused: true})
		synctest.Wait()
		b.growFeed(6 * limit) // more than the feed keeps in memory
		b.growFeed(1)
		b.trimFeed(b.service.EventWaitIndex())
		<-slot
		b.wantWaitOutcome(id, job.RunFailed, "may have missed its event")
	})
}

func (h *harness) startRunOfWorkflow(name string) job.ID {
	h.t.Helper()
	spec, err := h.definitions.NewRunSpec(h.t.Context(), "", name, 0, job.JSON("{}"))
	if err != nil {
		h.t.Fatal(err)
	}
	return h.MustApply(&command.StartRun{Spec: *spec})[0].Job
}
