package auth

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

const (
	// usageInterval is how long a node collects used tokens before it records them.
	usageInterval = 10 * time.Second
	// maxUsageBatch limits the tokens in one command. The others wait for the next interval.
	maxUsageBatch = 5000
)

// CommitFunc commits a command on the node's own behalf.
type CommitFunc func(context.Context, command.Command) error

// usageRecorder records the use of issued tokens in the background. It records each token once in each
// hour of the clock, so the tokens of all connected agents become due together and share a log entry.
type usageRecorder struct {
	store  Store
	commit CommitFunc

	mu sync.Mutex
	// open counts requests and connections by token ID. An entry stays until its count is zero and its
	// use has been recorded.
	open map[string]int
}

// add changes the number of open requests and connections of some tokens.
func (u *usageRecorder) add(delta int, ids []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, id := range ids {
		u.open[id] += delta
	}
}

// run records the tokens that are due, until ctx is cancelled.
func (u *usageRecorder) run(ctx context.Context) {
	for {
		if !ctxutil.Sleep(ctx, usageInterval) {
			return
		}
		if ids := u.due(); len(ids) > 0 {
			commitCtx, cancel := context.WithTimeout(ctx, usageInterval)
			_ = u.commit(commitCtx, &command.RecordTokenUse{IDs: ids}) // after a failure, the tokens are still due
			cancel()
		}
	}
}

// due returns the used tokens that no node has recorded in this hour, and forgets the other idle ones.
func (u *usageRecorder) due() (ids []string) {
	u.mu.Lock()
	used := maps.Clone(u.open) // so that requests do not wait for the lookups
	u.mu.Unlock()

	hour := u.store.Now().Time().Truncate(time.Hour)
	for id := range used {
		row := u.store.Token(id)
		if row == nil || row.LastUsedAt.Time().Truncate(time.Hour).Equal(hour) {
			u.forgetIfIdle(id)
		} else if len(ids) < maxUsageBatch {
			ids = append(ids, id)
		}
	}
	return ids
}

func (u *usageRecorder) forgetIfIdle(id string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.open[id] == 0 {
		delete(u.open, id)
	}
}
