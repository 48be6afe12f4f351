package featuretest

import (
	"context"
	"errors"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestUnreadableRowStopsTheMachine(t *testing.T) {
	t.Parallel()
	m, err := fsm.Open(t.Context(), fsm.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	unreadable := errors.New("unreadable")
	m.Internals().Live().Tables.Jobs.Get = func(context.Context, job.ID) (*model.Job, error) { return nil, unreadable }
	e := command.Entry{Items: []command.Item{{Command: &command.Cancel{Job: 1}}, {Command: machinetest.SubmitCommand(nil)}}}
	if _, err := m.Apply([]fsm.Entry{{Index: 1, Term: 1, Data: entry.Must(e.Append(nil))}}); !errors.Is(err, unreadable) {
		t.Errorf("Apply returned %v, want the read error", err)
	}
	if index, _ := m.AppliedPosition(); index != 0 || m.LastID() != 0 {
		t.Errorf("the machine continued to index %d and ID %d", index, m.LastID())
	}
}
