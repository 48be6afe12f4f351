package requestlog

import (
	"fmt"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestRequestIndex(t *testing.T) {
	t.Parallel()
	var x requestIndex
	const n = 100_000
	key := func(i int) requestKey { return keyOfRequest(fmt.Sprint(i)) }
	for i := range n {
		x.add(key(i), int64(i/10), job.Duration(i*10))
	}
	if len(x.generations) < 5 {
		t.Errorf("%d generations", len(x.generations))
	}
	slots := 0
	for _, g := range x.generations {
		slots += len(g.slots)
	}
	if slots > n*3/2 {
		t.Errorf("%d slots for %d keys", slots, n)
	}
	for i := range n {
		if got := x.candidateRows(nil, key(i), 0); !slices.Contains(got, int64(i/10)) && i >= 10 {
			t.Fatalf("key %d: rows %v", i, got)
		}
	}
	false1 := 0
	for i := range n {
		false1 += len(x.candidateRows(nil, key(n+i), 0))
	}
	if false1 > 20 {
		t.Errorf("%d rows for keys that are not there", false1)
	}
	x.dropExpiredGenerations(n/10 - 1)
	if len(x.generations) != 0 {
		t.Errorf("%d generations are left", len(x.generations))
	}
}
