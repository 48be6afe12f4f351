package model

import (
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

// fullFilter returns a filter with every field except Namespace set.
func fullFilter() JobFilter {
	return JobFilter{
		States: []job.State{job.Failed, job.TimedOut}, Queues: []string{"a", "b/c"}, Types: []string{"mail.send"}, Tags: []string{"red", "blue & green"},
		Agents: []string{"x@y"}, Metadata: job.Labels{{Key: "a.b", Value: "1 + 1 = 2"}, {Key: "env", Value: ""}}, PinnedVersion: "1+a", CorrelationID: "a,b",
		CreatedAfter: 1_700_000_000_000, CreatedBefore: 1_700_000_000_001, FinishedAfter: 1_700_000_000_002, FinishedBefore: 1_700_000_000_003,
		ErrorKinds: []string{"exit"}, ErrorGroup: "0123456789ab", Schedules: []string{"nightly"}, Batches: []job.ID{7, 8}, Text: "50 % off, now",
		Error: "no such user", OrderingKey: "a b", Retrying: true, Owned: true,
	}
}

func TestFilterStringRoundTrip(t *testing.T) {
	every := fullFilter()
	v := reflect.ValueOf(every)
	for i := range v.NumField() {
		if name := v.Type().Field(i).Name; v.Field(i).IsZero() && name != "Namespace" {
			t.Errorf("fullFilter does not set %s", name)
		}
	}
	for _, f := range []JobFilter{{}, every, {States: []job.State{job.Pending}}} {
		text := f.String()
		got, err := ParseJobFilter(text)
		if err != nil || !reflect.DeepEqual(got, f) {
			t.Errorf("ParseJobFilter(%q) = %+v, %v; want %+v", text, got, err, f)
		}
	}
	f := JobFilter{States: []job.State{job.Failed, job.TimedOut}, Types: []string{"mail.send"}}
	if got := f.String(); got != "state=failed,timed_out&type=mail.send" {
		t.Errorf("got %q, want a query string with unescaped commas", got)
	}
	for _, text := range []string{"state=x", "state=failed&color=red", "type=a&type=b", "created_after=yesterday", "%"} {
		if _, err := ParseJobFilter(text); err == nil || !strings.HasPrefix(err.Error(), "filter") {
			t.Errorf("ParseJobFilter(%q) returned %v, want a filter error", text, err)
		}
	}
}

func TestFilter_Matches(t *testing.T) {
	j := &Job{
		Namespace: "n", State: job.Failed, CreatedAt: 10, FinishedAt: 20, Agent: "a1", Schedule: "s", ErrorGroup: "g",
		Spec:  &Spec{Type: "t", Queue: "q", Tags: []string{"red", "blue"}, Metadata: job.Labels{{Key: "env", Value: "Prod"}}, CorrelationID: "c", Payload: job.JSON(`{"to":"Ann"}`)},
		Error: &job.Failure{Kind: "exit", Message: "Printer on fire"},
	}
	fits := []JobFilter{
		{},
		{States: []job.State{job.Pending, job.Failed}},
		{Queues: []string{"x", "q"}, Types: []string{"t"}, Agents: []string{"a1"}, Schedules: []string{"s"}, ErrorKinds: []string{"exit"}, ErrorGroup: "g", CorrelationID: "c"},
		{Tags: []string{"blue", "red"}},
		{Metadata: job.Labels{{Key: "env", Value: "Prod"}}},
		{CreatedAfter: 10, CreatedBefore: 11, FinishedAfter: 20, FinishedBefore: 21},
		{Text: "ON FIRE"},
		{Text: "ann"},
		{Text: "prod"},
	}
	others := []JobFilter{
		{States: []job.State{job.Pending}},
		{Queues: []string{"x"}},
		{Types: []string{"x"}},
		{Agents: []string{"x"}},
		{Schedules: []string{"x"}},
		{ErrorKinds: []string{"x"}},
		{ErrorGroup: "x"},
		{CorrelationID: "x"},
		{Tags: []string{"red", "green"}},
		{Metadata: job.Labels{{Key: "env", Value: "prod"}}},
		{CreatedAfter: 11},
		{CreatedBefore: 10},
		{FinishedAfter: 21},
		{FinishedBefore: 20},
		{Text: "water"},
		{Retrying: true},
		{Owned: true},
	}
	for i, list := range [][]JobFilter{fits, others} {
		for _, f := range list {
			f.Namespace = "n"
			if got := f.Matches(j); got != (i == 0) {
				t.Errorf("filter %q: Matches = %t, want the opposite", f.String(), got)
			}
		}
	}
	if f := new(JobFilter); f.Matches(j) {
		t.Error("the filter matched a job in another namespace")
	}
	open := &Job{Spec: new(Spec), State: job.Pending}
	if f := (JobFilter{FinishedBefore: 100}); f.Matches(open) {
		t.Error("FinishedBefore matched an unfinished job")
	}
}

func TestRestrictFilter(t *testing.T) {
	for a := job.BulkCancel; a <= job.BulkSet; a++ {
		var f JobFilter
		if err := RestrictFilterStates(a, new(job.JobChange), &f); err != nil || len(f.States) == 0 {
			t.Errorf("%s: got states %v, %v; want default states", a, f.States, err)
		}
	}
	f := JobFilter{States: []job.State{job.Failed, job.Running}}
	if err := RestrictFilterStates(job.BulkRetry, new(job.JobChange), &f); err == nil || err.Error() != "a job that is running cannot be retried" {
		t.Errorf("got %v, want an error that running jobs cannot be retried", err)
	}
}

func TestValidateChange(t *testing.T) {
	if c := (job.JobChange{}); !c.IsZero() || len(ValidateJobEdit(&c)) > 0 {
		t.Errorf("empty change: got errors %v, want IsZero and no errors", ValidateJobEdit(&c))
	}
	tests := []struct {
		name    string
		c       job.JobChange
		pointer string // JSON pointer of the expected error, or "" if the change is valid
	}{
		{"a priority", job.JobChange{Priority: new(0)}, ""},
		{"a priority that is too high", job.JobChange{Priority: new(10)}, "/priority"},
		{"a queue", job.JobChange{Queue: "mail"}, ""},
		{"an invalid queue name", job.JobChange{Queue: "a b"}, "/queue"},
		{"a payload", job.JobChange{Payload: job.JSON(`1`)}, ""},
		{"both payload and payload_bytes", job.JobChange{Payload: job.JSON(`1`), PayloadBytes: []byte{1}}, "/payload_bytes"},
		{"both run_at and delay", job.JobChange{RunAt: 1, Delay: 1}, "/delay"},
		{"a negative delay", job.JobChange{Delay: -1}, "/delay"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			errs := ValidateJobEdit(&tt.c)
			if tt.c.IsZero() || (tt.pointer == "") != (len(errs) == 0) || len(errs) > 0 && errs[0].Pointer != tt.pointer {
				t.Errorf("got errors %v, want the first at %q", errs, tt.pointer)
			}
		})
	}
}
