package command

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestSince_submissions(t *testing.T) {
	plain := job.Spec{Type: "x"}
	tied := []job.Spec{{Unique: &job.Unique{}}, {Debounce: &job.Debounce{}}, {Collect: &job.Collect{}}, {DependsOn: &job.DependsOn{}}}
	for _, c := range samples() {
		if got, least := Since(c), c.Kind().Since(); got < least {
			t.Errorf("%s is known since %d, and its kind since %d", c.Kind(), got, least)
		}
	}
	in := func(s job.Spec) []Command {
		return []Command{
			&Submit{Spec: s}, &SubmitAll{Jobs: []Submit{{Spec: plain}, {Spec: s}}},
			&SetSchedule{Spec: job.ScheduleSpec{Template: job.Template{Spec: s}}},
		}
	}
	for _, c := range in(plain) {
		if got := Since(c); got != c.Kind().Since() {
			t.Errorf("a plain %s is known since %d", c.Kind(), got)
		}
	}
	for _, s := range tied {
		for _, c := range in(s) {
			if got := Since(c); got != 6 {
				t.Errorf("%s with %+v is known since %d", c.Kind(), s, got)
			}
		}
	}
}
