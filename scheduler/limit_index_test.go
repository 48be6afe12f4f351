package scheduler

import (
	"math/rand/v2"
	"testing"

	"github.com/orrery-io/orrery/internal/model"
)

func TestDeclaredLimitsFollowSingleChanges(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 0))
	names := []string{"*", "a", "a*", "ab", "ab*", "q*", "queue:*", "queue:a", "queue:a*"}
	index, stored := indexLimits(nil), map[model.Key]*model.Limit{}
	for range 2000 {
		limit := &model.Limit{Namespace: []string{"", "a"}[random.IntN(2)], Key: names[random.IntN(len(names))], UpdatedAt: 1}
		key := limit.ID()
		stored[key] = limit
		if random.IntN(2) == 0 {
			delete(stored, key)
		}
		index.set(key, stored[key])

		for _, name := range []string{"a", "ab", "abc", "b", "queue:a", "queue:b"} {
			want := stored[model.KeyOf(limit.Namespace, name)]
			isExact := want != nil
			for _, l := range stored {
				if !isExact && l.Namespace == limit.Namespace && l.Matches(name) && (want == nil || len(l.Key) > len(want.Key)) {
					want = l
				}
			}
			if got := index.find(model.KeyOf(limit.Namespace, name)); got != want {
				t.Fatalf("the limit of %s is %+v, want %+v", name, got, want)
			}
		}
	}

	for key := range stored {
		index.set(key, nil)
	}
	if index.queueLimitCount != 0 {
		t.Errorf("%d queue limits are counted after all were deleted", index.queueLimitCount)
	}
}
