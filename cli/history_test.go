package cli

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api"
)

func TestHistoryShowsChangeFromPreviousRange(t *testing.T) {
	t.Parallel()
	current := &api.HistoryStats{Completed: 3, Wait: &api.DurationStats{P95: 5}, Run: &api.DurationStats{P50: 300, P95: 400}}
	previous := &api.HistoryStats{Wait: &api.DurationStats{}, Run: &api.DurationStats{P50: 200, P95: 800}}
	if got, want := fmt.Sprint(historyCells(current, previous)), "[0 3 0 0 0 5ms 300ms (+50%) 400ms (-50%)]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
