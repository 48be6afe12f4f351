package requestlog

import (
	"fmt"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestRequestIndex(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	var index requestIndex
	const n = 100_000
	key := func(i int) requestKey { return keyOfRequest(fmt.Sprint(i)) }
	for i := range n {
		index.add(key(i), int64(i/10), job.Duration(i*10))
	}
	if len(index.generations) < 5 {
		t.Errorf("got %d generations, want at least 5", len(index.generations))
	}
	slots := 0
	for _, g := range index.generations {
		slots += len(g.slots)
	}
	if slots > n*3/2 {
		t.Errorf("got %d slots for %d keys, want at most 1.5 per key", slots, n)
	}
	for i := range n {
		if got := index.candidateRows(nil, key(i), 0); !slices.Contains(got, int64(i/10)) && i >= 10 {
			t.Fatalf("key %d: candidate rows %v do not include the key's row", i, got)
		}
	}
	falsePositives := 0
	for i := range n {
		falsePositives += len(index.candidateRows(nil, key(n+i), 0))
	}
	if falsePositives > 20 {
		t.Errorf("got %d false positives, want at most 20", falsePositives)
	}
	index.dropExpiredGenerations(n/10 - 1)
	if len(index.generations) != 0 {
		t.Errorf("got %d generations after all expired, want 0", len(index.generations))
	}
}
