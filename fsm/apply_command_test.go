package fsm

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// TestEveryCommandHasHandler checks that every command kind has a handler, and that the handler
// accepts that command's Go type. A missing or mismatched handler would stop the state machine.
func TestEveryCommandHasHandler(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := newHarness(t, Config{})
	for i, k := range command.Kinds() {
		if i > 0 && testenv.IsLongRun() { // apply every command to an empty database
			h = newHarness(t, Config{})
		}
		h.apply(command.New(k))
	}
}

// gatedCommand stands in for a command that a future release adds.
type gatedCommand struct{ command.VerifyState }

func (*gatedCommand) MinSchemaVersion() int { return schema.NewestSupportedVersion + 1 }

// TestCommandsRequireTheirSchema checks that a command is rejected if the schema is older than the
// version that introduced the command.
func TestCommandsRequireTheirSchema(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{migrations: futureMigrations()})
	a := h.machine.state.newApplier()
	a.Begin(1, h.now)
	err := a.ApplyCommand(&command.Item{Command: new(gatedCommand)}, new(command.Result))
	if want := fact.CommandTooNew.Reject(command.KindVerifyState); err == nil || err.Error() != want.Error() {
		t.Errorf("got %v, want %v", err, want)
	}
	for _, k := range command.Kinds() {
		if k.MinSchemaVersion() > schema.NewestSupportedVersion {
			t.Errorf("command %s requires a schema newer than the newest supported version", k)
		}
	}
}

func TestCommandNamespaceAndActor(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.setSetting("lease", 20_000)
	one := func(it command.Item) command.Result { return h.applyItems(it)[0] }

	t.Run("an unknown namespace is rejected, also on replay", func(t *testing.T) {
		it := command.Item{Namespace: "other", Command: &command.PauseQueue{Queue: "q", Paused: true}, Request: command.NewIdempotentRequest("r")}
		for range 2 {
			if r := one(it); r.Err == nil || r.Err.Code != "namespace_not_found" || !strings.Contains(r.Err.Message, `"other"`) {
				t.Errorf("got %+v, want namespace_not_found", r)
			}
		}
		if _, err := h.machine.Queue("q"); err == nil {
			t.Error("the rejected command created a queue")
		}
	})
	t.Run("pausing a queue records the actor", func(t *testing.T) {
		pause := &command.PauseQueue{Queue: "q", Paused: true}
		// An item does not inherit the actor of the previous item.
		h.applyItems(command.Item{Namespace: job.DefaultNamespace, Actor: "ci", Command: pause}, command.Item{Command: &command.PauseQueue{Queue: "q2", Paused: true}})
		for name, want := range map[string]string{"q": "ci", "q2": ""} {
			if q, err := h.machine.Queue(model.Key(name)); err != nil || !q.Paused || q.PausedBy != want {
				t.Errorf("got queue %+v, %v; want it paused by the item's actor", q, err)
			}
		}
		h.reopen()
		if q, _ := h.machine.Queue("q"); q.PausedBy != "ci" {
			t.Errorf("after a restart: got %+v, want PausedBy \"ci\"", q)
		}
		one(command.Item{Actor: "ops", Command: &command.PauseQueue{Queue: "q"}})
		if q, _ := h.machine.Queue("q"); q.Paused || q.PausedBy != "" {
			t.Errorf("after resuming: got %+v, want no pause", q)
		}
	})
	t.Run("pausing a schedule records the actor", func(t *testing.T) {
		h.mustApply(&command.SetSchedule{Name: "s"})
		for _, paused := range []bool{true, false} {
			if r := one(command.Item{Actor: "ci", Command: &command.PauseSchedule{Name: "s", Paused: paused}}); r.Err != nil {
				t.Fatal(r.Err)
			}
			if s, err := h.machine.Schedule("s"); err != nil || (s.PausedBy == "ci") != paused {
				t.Errorf("got schedule %+v, %v; want PausedBy set only while paused", s, err)
			}
		}
	})
}
