package query

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

func TestContainsFold(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		doc, text string
		want      bool
	}{
		{"a printer ON fire", "Printer on", true},
		{"a printer", "printers", false},
		{"", "", true},
		{"", "a", false},
		{"aab", "ab", true},
		{"x", "ü", true}, // a non-ASCII search text is always reported as a possible match
	} {
		if got := new(jobSearch).mayContainFold([]byte(tt.doc), tt.text); got != tt.want {
			t.Errorf("mayContainFold(text %q, doc %q) = %t, want the opposite", tt.text, tt.doc, got)
		}
	}
}

func TestSearchStopsWhenCanceled(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		jobs, size int
		state      job.State
	}{"rows": {8, 500_000, job.Pending}, "segments": {1000, 3000, job.Completed}} {
		payload := job.JSON(`"` + strings.Repeat("A", tt.size) + `"`)
		jobs := make([]*model.Job, tt.jobs)
		for i := range jobs {
			jobs[i] = testJob(job.ID(i+1), tt.state, func(s *model.Spec) { s.Payload = payload })
		}
		r := newTestReader(t, jobs...)
		ctx, cancel := context.WithCancel(t.Context())
		search := &jobSearch{filter: &model.JobFilter{Text: strings.Repeat("a", 199) + "b"}, maxJobs: 10, maxBytes: maxJobPageBytes}
		err := r.withSearch(ctx, search, func() error {
			cancel()
			_, _, _, err := search.nextMatch(ctx)
			return err
		})
		cancel()
		if !errors.Is(err, context.Canceled) {
			t.Errorf("%s: got %v after cancellation, want context.Canceled", name, err)
		}
	}
}
