package backend

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// fakeSubscription is an event subscription that is backed by a channel, on which a test sends the
// events. Closing the channel makes Next fail.
type fakeSubscription chan []model.Event

// Next returns the next batch of events.
func (f fakeSubscription) Next(ctx context.Context) ([]model.Event, error) {
	select {
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case events, ok := <-f:
		if !ok {
			return nil, errors.New("broken")
		}
		return events, nil
	}
}

func TestWatchersShareSubscription(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		feed := make(chan []model.Event)
		opened := 0
		ws := &watcherSet{log: slog.New(slog.DiscardHandler), subscribeToFeed: func() EventSubscription { opened++; return fakeSubscription(feed) }}
		var waiters []*Watcher
		for range 1000 {
			waiters = append(waiters, ws.addWatcher(1, true))
		}
		other, all := ws.addWatcher(2, true), ws.addWatcher(1, false)
		woken := func(w *Watcher) bool {
			select {
			case <-w.WakeCh:
				return true
			default:
				return false
			}
		}
		feed <- []model.Event{{Type: job.JobStarted, Job: 1}}
		synctest.Wait()
		if woken(waiters[0]) || !woken(all) {
			t.Error("a non-terminal event must wake only the watchers without terminalOnly")
		}
		feed <- []model.Event{{Type: job.JobCompleted, Job: 1}, {Type: job.JobFailed, Job: 3}}
		synctest.Wait()
		for _, w := range waiters {
			if !woken(w) {
				t.Fatal("a watcher was not woken when its job completed")
			}
			w.Close()
		}
		all.Close()
		if woken(other) {
			t.Error("the watcher of an unrelated job was woken")
		}
		close(feed) // a failed subscription must wake every watcher
		synctest.Wait()
		if !woken(other) {
			t.Error("the watcher was not woken when the subscription failed")
		}
		other.Close()
		if len(ws.watchersByID) != 0 {
			t.Errorf("%d jobs are still watched", len(ws.watchersByID))
		}
		ws.close()
		ws.close()
		if opened < 2 {
			t.Errorf("got %d subscriptions, want at least 2", opened)
		}
		if w := ws.addWatcher(1, true); w == nil {
			t.Error("addWatcher returned nil after close")
		}
	})
}
