package jobapi

import (
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

// parseFilterText parses a filter from a query string.
func parseFilterText(text string, now job.Time) (model.JobFilter, error) {
	q, err := rest.ParseQuery(text, jobFilterParamNames())
	if err != nil {
		return model.JobFilter{}, err
	}
	f := ParseFilter(q, now)
	return f, q.Err()
}

func TestParseFilter(t *testing.T) {
	t.Parallel()
	now := job.Time(1_800_000_000_000)
	at := func(s string) job.Time {
		var v job.Time
		if err := v.UnmarshalText([]byte(s)); err != nil {
			t.Fatal(err)
		}
		return v
	}
	tests := []struct {
		text string
		want model.JobFilter
	}{
		{"", model.JobFilter{}},
		{"state=failed,timed_out&queue=x", model.JobFilter{States: []job.State{job.Failed, job.TimedOut}, Queues: []string{"x"}}},
		{"state=failed&state=pending", model.JobFilter{States: []job.State{job.Failed, job.Pending}}},
		{"type=a,b&agent=c", model.JobFilter{Types: []string{"a", "b"}, Agents: []string{"c"}}},
		{"tag=a,b&error_kind=exit", model.JobFilter{Tags: []string{"a", "b"}, ErrorKinds: []string{"exit"}}},
		{"meta.env=prod&meta.a.b=", model.JobFilter{Metadata: job.Labels{{Key: "a.b"}, {Key: "env", Value: "prod"}}}},
		{"correlation_id=c&text=hello+world", model.JobFilter{CorrelationID: "c", Text: "hello world"}},
		{"created_after=2027-01-31T08:00:00Z", model.JobFilter{CreatedAfter: at("2027-01-31T08:00:00Z")}},
		{"created_before=2027-01-31T08:00:00+02:00", model.JobFilter{CreatedBefore: at("2027-01-31T06:00:00Z")}},
		{"finished_after=24h&finished_before=1d", model.JobFilter{FinishedAfter: now - job.Time(job.Day), FinishedBefore: now - job.Time(job.Day)}},
	}
	for _, tt := range tests {
		got, err := parseFilterText(tt.text, now)
		if err != nil || !reflect.DeepEqual(got, tt.want) {
			t.Errorf("parseFilterText(%q) returned the wrong result: %+v, %v", tt.text, got, err)
		}
	}
	bad := []struct{ text, pointer string }{
		{"stat=x", "?stat"},
		{"state=", "?state"},
		{"state=failed,,pending", "?state"},
		{"state=Failed", "?state"},
		{"queue=a b", "?queue"},
		{"meta.=x", "?meta."},
		{"meta.a=1&meta.a=2", "?meta.a"},
		{"created_after=yesterday", "?created_after"},
		{"created_after=", "?created_after"},
		{"created_after=1999999-01-01T00:00:00Z", "?created_after"},
		{"text=", "?text"},
		{"text=" + strings.Repeat("x", 201), "?text"},
		{"type=" + strings.Repeat("x,", 200) + "x", "?type"},
		{"limit=3", "?limit"},
	}
	for _, tt := range bad {
		_, err := parseFilterText(tt.text, now)
		p, ok := rest.ProblemFromError(err)
		if err == nil || !ok || p.Status != http.StatusBadRequest || len(p.Errors) == 0 || p.Errors[0].Pointer != tt.pointer {
			t.Errorf("%q: %+v", tt.text, p)
		}
	}
}

func FuzzParseFilter(f *testing.F) {
	for _, s := range []string{"state=failed,timed_out&queue=x", "meta.env=prod&tag=a", "created_after=24h&text=%41", "a=b&;&%zz", "meta.%00=x"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		filter, err := parseFilterText(text, 1_800_000_000_000)
		if err != nil {
			if p, ok := rest.ProblemFromError(err); !ok || p.Status != http.StatusBadRequest {
				t.Fatalf("parseFilterText(%q) = %v, want a 400 error", text, err)
			}
			return
		}
		for _, s := range filter.States {
			if s < job.Scheduled || s > job.Expired {
				t.Fatalf("filter %q has invalid state %d", text, s)
			}
		}
		for _, names := range [][]string{filter.Queues, filter.Types, filter.Agents} {
			for _, n := range names {
				if job.ValidateName(n) != "" {
					t.Fatalf("filter %q has invalid name %q", text, n)
				}
			}
		}
	})
}

func BenchmarkParseFilter(b *testing.B) {
	const raw = "state=failed,timed_out&queue=mail&type=email.send&meta.env=prod&tag=a&created_after=24h&limit=50"
	names := append(jobFilterParamNames(), "limit")
	b.ReportAllocs()
	for b.Loop() {
		q, err := rest.ParseQuery(raw, names)
		if err != nil {
			b.Fatal(err)
		}
		if f := ParseFilter(q, 1_700_000_000_000); len(f.States) != 2 || q.Err() != nil {
			b.Fatal(f, q.Err())
		}
	}
}
