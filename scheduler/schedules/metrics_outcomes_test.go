package schedules

import (
	"testing"

	"github.com/orrery-io/orrery/internal/model"
)

func TestNamespacesShareTheLabelLimit(t *testing.T) {
	rows := []*model.Schedule{
		{Name: "paused", Next: 1, Paused: true},
		{Name: "ended"},
		{Name: "a", Next: 1},
		{Name: "b", Next: 1},
		{Name: "c", Next: 1},
		{Namespace: "team", Name: "z", Next: 1},
	}
	for limit, want := range map[int]string{-1: "", 1: "a", 3: "azb", 100: "azbc"} {
		selected, omitted := selectLabeled(rows, limit)
		var got []byte
		for _, s := range selected {
			got = append(got, s.Name...)
		}
		if string(got) != want || omitted != 4-len(want) {
			t.Errorf("limit %d: selected %q and omitted %d, want %q", limit, got, omitted, want)
		}
	}
}
