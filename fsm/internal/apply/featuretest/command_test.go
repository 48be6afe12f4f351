package featuretest

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// TestEveryCommandHasHandler checks that every command kind has a handler, and that the handler
// accepts that command's Go type. A missing or mismatched handler would stop the state machine.
func TestEveryCommandHasHandler(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := machinetest.New(t, fsm.Config{})
	for i, k := range command.Kinds() {
		if i > 0 && testenv.IsLongRun() { // apply every command to an empty database
			h = machinetest.New(t, fsm.Config{})
		}
		h.Apply(command.New(k))
	}
}

func TestCommandNamespaceAndActor(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.SetSetting("lease", 20_000)
	one := func(it command.Item) command.Result { return h.ApplyItems(it)[0] }

	t.Run("an unknown namespace is rejected, also on replay", func(t *testing.T) {
		it := command.Item{Namespace: "other", Command: &command.PauseQueue{Queue: "q", Paused: true}, Request: command.NewIdempotentRequest("r")}
		for range 2 {
			if r := one(it); r.Err == nil || r.Err.Code != "namespace_not_found" || !strings.Contains(r.Err.Message, `"other"`) {
				t.Errorf("got %+v, want namespace_not_found", r)
			}
		}
		if _, err := h.Machine.Queue("q"); err == nil {
			t.Error("the rejected command created a queue")
		}
	})
	t.Run("pausing a queue records the actor", func(t *testing.T) {
		pause := &command.PauseQueue{Queue: "q", Paused: true}
		// An item does not inherit the actor of the previous item.
		h.ApplyItems(command.Item{Namespace: job.DefaultNamespace, Actor: "ci", Command: pause}, command.Item{Command: &command.PauseQueue{Queue: "q2", Paused: true}})
		for name, want := range map[string]string{"q": "ci", "q2": ""} {
			if q, err := h.Machine.Queue(model.Key(name)); err != nil || !q.Paused || q.PausedBy != want {
				t.Errorf("got queue %+v, %v; want it paused by the item's actor", q, err)
			}
		}
		h.Reopen()
		if q, _ := h.Machine.Queue("q"); q.PausedBy != "ci" {
			t.Errorf("after a restart: got %+v, want PausedBy \"ci\"", q)
		}
		one(command.Item{Actor: "ops", Command: &command.PauseQueue{Queue: "q"}})
		if q, _ := h.Machine.Queue("q"); q.Paused || q.PausedBy != "" {
			t.Errorf("after resuming: got %+v, want no pause", q)
		}
	})
	t.Run("pausing a schedule records the actor", func(t *testing.T) {
		h.MustApply(&command.SetSchedule{Name: "s"})
		for _, paused := range []bool{true, false} {
			if r := one(command.Item{Actor: "ci", Command: &command.PauseSchedule{Name: "s", Paused: paused}}); r.Err != nil {
				t.Fatal(r.Err)
			}
			if s, err := h.Machine.Schedule("s"); err != nil || (s.PausedBy == "ci") != paused {
				t.Errorf("got schedule %+v, %v; want PausedBy set only while paused", s, err)
			}
		}
	})
}
