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
	// Each function in this map stalls the matcher and returns a function that resumes the matcher.
	lags := map[string]func(h *harness) func(){
		"busy matcher": func(h *harness) func() {
			slot := h.service.activeTerm.Load().eventWaits.matchSemaphore
			slot <- struct{}{}
			return func() { <-slot }
		},
		"leader change": func(h *harness) func() {
			h.stopTerm()
			return h.startTerm
		},
		"restore": func(h *harness) func() {
			h.stopTerm()
			return func() {
				h.Restore(h.Backup())
				h.startTerm()
			}
		},
	}
	for name, lag := range lags {
		t.Run(name, func(t *testing.T) {
			runTestInBothModes(t, waitForPauseWorkflow, func(h *harness) {
				late := h.startRun("{}")
				time.Sleep(40 * time.Second)
				inTime := h.startRun("{}")
				synctest.Wait()
				catchUp := lag(h)
				time.Sleep(40 * time.Second)
				h.MustApply(&command.PauseQueue{Queue: "q", Paused: true})
				time.Sleep(time.Minute)
				catchUp()
				h.wantWaitOutcome(inTime, job.RunCompleted, "")
				h.wantWaitOutcome(late, job.RunFailed, "no signal or event arrived within")

				none := h.startRun("{}")
				synctest.Wait()
				catchUp = lag(h)
				h.MustApply(&command.PauseQueue{Queue: "other", Paused: true})
				time.Sleep(2 * time.Minute)
				catchUp()
				h.wantWaitOutcome(none, job.RunFailed, "no signal or event arrived within")
			})
		})
	}
}

func TestWaitConditionErrors(t *testing.T) {
	for condition, want := range map[string]job.RunState{
		"event.missing == 1": job.RunRunning,
		"range(4000).exists(i, '" + strings.Repeat("a", 2000) + "'.size() == -i)": job.RunFailed,
	} {
		runTestOnce(t, `{workflow: w, steps: [{wait: {event: {type: queue.paused, if: "`+condition+`"}}}]}`, false, func(h *harness) {
			id := h.startRun("{}")
			synctest.Wait()
			h.MustApply(&command.PauseQueue{Queue: "q", Paused: true})
			h.wantWaitOutcome(id, want, "")
		})
	}
}

func TestManyCheapWaitsNeitherFailNorDelayOthers(t *testing.T) {
	// One evaluation of the condition costs about 2,000 budget steps.
	const waits, events = 50, 100
	condition := `"${{ !range(10).exists(i, '` + strings.Repeat("a", 2000) + `'.size() == i) && event.subject.name == 'last' }}"`
	runTestOnce(t, "{workflow: w, steps: [{wait: {event: {type: queue.paused, if: "+condition+"}}}]}", false, func(h *harness) {
		h.setWorkflow("other", "steps: [{wait: {event: {type: queue.resumed}}}]")
		var ids []job.ID
		for range waits {
			ids = append(ids, h.startRun("{}"))
		}
		other := h.startRunOfWorkflow("other")
		synctest.Wait()
		var first atomic.Int64
		h.SetRejectHook(func(items []command.Item) error {
			if c, ok := items[0].Command.(*command.SendRunMessage); ok {
				first.CompareAndSwap(0, int64(c.Run))
			}
			return nil
		})
		var commands []command.Command
		for i := range events {
			commands = append(commands, &command.PauseQueue{Queue: fmt.Sprint("q", i), Paused: true})
		}
		slot := h.service.activeTerm.Load().eventWaits.matchSemaphore
		slot <- struct{}{}
		h.MustApply(append(commands, &command.PauseQueue{Queue: "last", Paused: true})...)
		synctest.Wait()
		h.MustApply(&command.PauseQueue{Queue: "last"})
		synctest.Wait()
		<-slot
		for _, id := range append(ids, other) {
			h.wantWaitOutcome(id, job.RunCompleted, "")
		}
		if got := job.ID(first.Load()); got != other {
			h.t.Errorf("run %d received its event first, want run %d of the workflow without a backlog", got, other)
		}
	})
}

func TestWaitFailsIfItsEventsWereTrimmed(t *testing.T) {
	runTestOnce(t, waitForPauseWorkflow, false, func(h *harness) {
		const limit = 1 << 20
		h.MustApply(&command.SetSettings{Set: []model.SettingValue{{Name: "event_feed_size", Value: limit}}})
		id := h.startRun("{}")
		synctest.Wait()
		slot := h.service.activeTerm.Load().eventWaits.matchSemaphore
		slot <- struct{}{}
		h.MustApply(&command.PauseQueue{Queue: "q", Paused: true})
		synctest.Wait()
		h.growFeed(6 * limit) // more than the feed keeps in memory
		h.growFeed(1)
		h.trimFeed(h.service.EventWaitIndex())
		<-slot
		h.wantWaitOutcome(id, job.RunFailed, "may have missed its event")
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
