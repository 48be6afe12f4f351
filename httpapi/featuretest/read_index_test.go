package featuretest

import (
	"fmt"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm"
)

func TestListIncludesUnflushedWrites(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newTestAPIWithMachine(t, fsm.Config{FlushInterval: time.Hour})
		for n := 1; n <= 3; n++ {
			a.submitJob()
			applied, _ := a.machine.AppliedPosition()
			var list api.JobList
			r := a.get("/v1/jobs").wantStatus(200)
			r.decode(&list)
			if index := r.header.Get("Orrery-Index"); len(list.Jobs) != n || index != fmt.Sprint(applied) {
				t.Errorf("got %d jobs at index %s, want %d at %d", len(list.Jobs), index, n, applied)
			}
		}
	})
}
