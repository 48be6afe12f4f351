package runs

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestShardAlternatesBetweenNamespaces(t *testing.T) {
	s := newRunQueue()
	for id := range job.ID(3) {
		s.enqueue("busy", id+1)
	}
	s.enqueue("other", 9)
	var taken []queuedRun
	for r, ok := s.dequeue(taken); ok; r, ok = s.dequeue(taken) {
		taken = append(taken, r)
		s.enqueue("busy", 1) // requeue run 1, which must not appear twice in the batch
	}
	if want := []queuedRun{{"busy", 1}, {"other", 9}, {"busy", 2}, {"busy", 3}}; !slices.Equal(taken, want) {
		t.Errorf("got %v, want %v", taken, want)
	}
}

// Runs leave memory when they are flushed. Their timers must still use their own namespace's queue.
func TestWakeupsKeepTheirNamespace(t *testing.T) {
	const source = `{workflow: w, steps: [{delay: 30s}]}`
	runTestOnce(t, source, false, func(h *harness) {
		h.MustApply(&command.SetNamespace{Name: "other"})
		h.proposeIn("other", &command.SetWorkflow{Name: "w", Source: []byte(source)})
		id := h.proposeIn("other", &command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1, Depth: 1}}).Job
		for _, origin := range []string{"transition", "database"} {
			synctest.Wait()
			if due, _ := h.service.activeTerm.Load().wakeups.popDue(h.getRun(id).WakeAt); due.ID != id || due.Namespace != "other" {
				h.t.Errorf("the wake-up from the %s is %+v, want run %d in the namespace other", origin, due, id)
			}
			h.stopTerm()
			h.startTerm()
		}
	})
}
