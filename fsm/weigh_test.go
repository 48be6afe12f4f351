package fsm

import (
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/command"
	"github.com/orrery-io/orrery/job"
)

// TestTouches finds a command that names jobs and whose entry would not be bounded by
// how large they are.
func TestTouches(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	id := b.do(submission(func(s *job.Spec) { s.Payload = job.JSON(`"` + strings.Repeat("x", 2*largeRow) + `"`) })).Job
	for _, k := range command.Kinds() {
		c := command.New(k)
		v := reflect.ValueOf(c).Elem()
		want := 0
		if f := v.FieldByName("Job"); f.IsValid() && f.Type() == reflect.TypeFor[job.ID]() {
			f.Set(reflect.ValueOf(id))
			want = largeRow
		}
		if f := v.FieldByName("Jobs"); f.IsValid() && f.Type() == reflect.TypeFor[[]job.ID]() {
			f.Set(reflect.ValueOf([]job.ID{id, id}))
			want = 2 * largeRow
		}
		if k == command.KindAppendLog || k == command.KindDelete {
			want = 0 // they leave no row of a job in memory
		}
		if got := b.m.Touches(c); got < want || want == 0 && got != 0 {
			t.Errorf("%s touches %d bytes, want %d or more", k, got, want)
		}
	}
}
