package agent

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/wire"
)

// TestShelf has the network go silent: the connection seems to be there, and nothing is answered.
// A process that begins with what is on disk a moment later delivers the result.
func TestShelf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, dir, after := newHold(), t.TempDir(), t.TempDir()
		handle := func(a *Agent) { Handle(a, "hold", h.run) }
		l := start(t, Config{ID: "a", Outbox: dir}, handle).welcomed()
		l.send(dispatch(1, 10, "hold"))
		h.free <- nil
		<-time.After(shelveAfter + 2*tickEvery)
		synctest.Wait()
		if err := os.CopyFS(after, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		_, hello := start(t, Config{ID: "a", Outbox: after}, handle).next()
		expectAll(t, "outbox", hello.Outbox, wire.Held{Job: 1, Fence: 10})
	})
}
