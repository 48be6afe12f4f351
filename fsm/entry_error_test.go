package fsm_test

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestFailedEntryIsNamedAndNotFlushed(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		namespace string
		command   command.Command
		want      string
		mayDrop   bool
	}{
		{"shop", &command.Cancel{Job: 11}, "log entry 7 (" + command.KindCancel.String() + ", job 11): panic: ", true},
		{"", &command.Migrate{ToVersion: 1000}, "or a newer one", false},
	} {
		m, err := fsm.Open(t.Context(), fsm.Config{Dir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = m.Close() })
		if tc.mayDrop {
			m.Internals().Applier().Catalog = nil // makes the command panic
		}
		e := command.Entry{Items: []command.Item{{Namespace: tc.namespace, Command: tc.command}}}
		data, err := e.Append(nil)
		if err != nil {
			t.Fatal(err)
		}

		_, err = m.Apply([]fsm.Entry{{Index: 7, Term: 1, Data: data}})
		if index, mayDrop := fsm.FatalEntry(err); index != 7 || mayDrop != tc.mayDrop || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("got entry %d, %t, %v; want entry 7, %t, %q", index, mayDrop, err, tc.mayDrop, tc.want)
		}
		if m.Internals().FinalFlush() == nil {
			t.Error("a partly applied entry was flushed")
		}
	}
}
