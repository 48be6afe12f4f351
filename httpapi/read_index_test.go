package httpapi

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm"
)

func TestListIndexDoesNotOverstateFreshness(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newTestAPIWithMachine(t, fsm.Config{MinFlushInterval: time.Hour})
		for n := 1; n <= 3; n++ {
			a.submitJob()
			applied, _ := a.machine.AppliedPosition()
			var list api.JobList
			r := a.get("/v1/jobs").wantStatus(200)
			r.decode(&list)
			if index, err := strconv.ParseUint(r.header.Get("Orrery-Index"), 10, 64); err != nil || index >= applied && len(list.Jobs) < n {
				t.Errorf("a list with %d of %d jobs has index %d, but the last job was submitted at %d (%v)", len(list.Jobs), n, index, applied, err)
			}
			r = a.get(fmt.Sprintf("/v1/jobs?min_index=%d", applied)).wantStatus(200)
			r.decode(&list)
			if index := r.header.Get("Orrery-Index"); len(list.Jobs) != n || index != fmt.Sprint(applied) {
				t.Errorf("with min_index, got %d jobs at index %s, want %d at %d", len(list.Jobs), index, n, applied)
			}
		}
	})
}
