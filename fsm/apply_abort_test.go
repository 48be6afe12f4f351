package fsm

import (
	"context"
	"errors"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/internal/model"
)

func TestUnreadableRowStopsTheMachine(t *testing.T) {
	t.Parallel()
	m, err := Open(t.Context(), Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	unreadable := errors.New("unreadable")
	m.state.tables.Jobs.Get = func(context.Context, job.ID) (*model.Job, error) { return nil, unreadable }
	e := command.Entry{Items: []command.Item{{Command: &command.Cancel{Job: 1}}, {Command: submitCommand(nil)}}}
	if _, err := m.Apply([]Entry{{Index: 1, Term: 1, Data: entry.Must(e.Append(nil))}}); !errors.Is(err, unreadable) {
		t.Errorf("Apply returned %v, want the read error", err)
	}
	if index, _ := m.AppliedPosition(); index != 0 || m.LastID() != 0 {
		t.Errorf("the machine continued to index %d and ID %d", index, m.LastID())
	}
}
