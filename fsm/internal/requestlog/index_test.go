package requestlog

import (
	"fmt"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestRequestIndex(t *testing.T) {
	t.Parallel()
	var index requestIndex
	const n = 100_000
	key := func(i int) requestKey { return keyOfRequest(fmt.Sprint(i)) }
	for i := range n {
		index.add(key(i), int64(i/10), job.Duration(i*10))
	}
	if len(index.generations) < 5 {
		t.Errorf("%d generations", len(index.generations))
	}
	slots := 0
	for _, g := range index.generations {
		slots += len(g.slots)
	}
	if slots > n*3/2 {
		t.Errorf("%d slots for %d keys", slots, n)
	}
	for i := range n {
		if got := index.candidateRows(nil, key(i), 0); !slices.Contains(got, int64(i/10)) && i >= 10 {
			t.Fatalf("key %d: rows %v", i, got)
		}
	}
	false1 := 0
	for i := range n {
		false1 += len(index.candidateRows(nil, key(n+i), 0))
	}
	if false1 > 20 {
		t.Errorf("%d rows for keys that are not there", false1)
	}
	index.dropExpiredGenerations(n/10 - 1)
	if len(index.generations) != 0 {
		t.Errorf("%d generations are left", len(index.generations))
	}
}
