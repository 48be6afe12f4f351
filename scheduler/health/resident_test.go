package health

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/fsm"
)

func TestResidentMemoryWarnsBeforeItIsFull(t *testing.T) {
	var f clusterFindings
	for _, used := range []int64{799, 800} {
		f.checkResidentMemory(fsm.ResidentMemory{UsedBytes: used, LimitBytes: 1000, Largest: "rate keys"})
	}
	if len(f.conditions) != 1 || !strings.Contains(f.conditions[0].Cause, "80%") || !strings.Contains(f.conditions[0].Cause, "rate keys") {
		t.Errorf("got %+v, want one warning at 80%% that names rate keys", f.conditions)
	}
}
