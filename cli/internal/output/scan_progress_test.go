package output

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestInterruptedSearchShowsProgressAndMatches(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var stdout, stderr strings.Builder
		p := &Printer{Stdout: &stdout, Stderr: &stderr}
		progress := p.NewScanProgress("job", "--since")
		list := ListFormat[string]{Header: []string{"ID"}, RowCells: func(s string) []any { return []any{s} }}
		err := list.Print(p, func(yield func(string, error) bool) {
			yield("match", nil)
			for range 9 {
				time.Sleep(time.Second / 2)
				progress.Add(10)
			}
			yield("", context.Canceled)
		})
		const want = "searched 20 jobs so far; narrow the search with --since, or stop it with Ctrl-C\nsearched 80 jobs so far\n"
		if !errors.Is(err, context.Canceled) || stderr.String() != want || !strings.Contains(stdout.String(), "match") {
			t.Errorf("got error %v, stdout %q and stderr %q", err, &stdout, &stderr)
		}
	})
}
