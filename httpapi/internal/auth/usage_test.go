package auth

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

type usageStore struct {
	Store
	lastUsed map[string]job.Time
}

func (usageStore) Now() job.Time { return job.TimeOf(time.Now()) }

func (s usageStore) Token(id string) *model.Token { return &model.Token{LastUsedAt: s.lastUsed[id]} }

func TestUsageIsBatchedAndRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, sizes := usageStore{lastUsed: map[string]job.Time{}}, []int{}
		u := &usageRecorder{store: store, open: map[string]int{"finished": 0, "a": 1, "b": 1}}
		u.commit = func(ctx context.Context, c command.Command) error {
			ids := c.(*command.RecordTokenUse).IDs
			if sizes = append(sizes, len(ids)); len(sizes) == 1 {
				<-ctx.Done() // no quorum
				return ctx.Err()
			}
			for _, id := range ids {
				store.lastUsed[id] = store.Now()
			}
			return nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Minute)
		defer cancel()
		u.run(ctx)
		if want := []int{3, 3, 2, 2}; !slices.Equal(sizes, want) {
			t.Errorf("got batches of %v tokens, want %v", sizes, want)
		}
	})
}
