package agentconn

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// downloadChunk has the size that file.get sends.
var downloadChunk = wire.Chunk{Bytes: make([]byte, 256<<10)}

// download is a call to an agent that sends as many chunks as its credit allows.
type download struct {
	session *session
	call    *ActiveCall
	credit  int64
}

func newDownloadSession(budget *memory.Semaphore) *session {
	s, leader := newDetachedSession(wire.Msgpack)
	s.hub = New(Config{NodeID: "n1", SendToLeader: leader.recordEnvelopes, Memory: budget})
	s.hub.sessionsByAgent["a"] = s
	s.welcomeSent = true
	return s
}

func startDownload(t *testing.T, s *session) *download {
	t.Helper()
	call, err := s.hub.Call(t.Context(), "a", wire.Call{Type: "file.get"})
	if err != nil {
		t.Fatal(err)
	}
	return &download{session: s, call: call, credit: callFlowWindowBytes}
}

// send uses up the agent's credit, and returns the number of chunks sent.
func (d *download) send(t *testing.T) (chunks int) {
	t.Helper()
	for ; d.credit > 0; chunks++ {
		chunk := downloadChunk
		chunk.CallID = d.call.id
		d.credit -= chunk.CreditCost()
		if reason := d.session.handleCallMessage(&wire.Message{Chunk: &chunk}); reason != nil {
			t.Fatalf("the node closed the session: %+v", reason)
		}
	}
	return chunks
}

// roundTrip sends a window of chunks, reads one after each chunkTime and receives the new credit. It
// returns the number of chunks.
func (d *download) roundTrip(t *testing.T, latency, chunkTime time.Duration) (chunks int) {
	t.Helper()
	chunks = d.send(t)
	time.Sleep(latency)
	for range chunks {
		time.Sleep(chunkTime)
		if _, err := d.call.Next(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	messages, _ := d.session.takeSendQueue()
	for _, m := range messages {
		if m.Credit != nil {
			d.credit += m.Credit.Bytes
		}
	}
	return chunks
}

func TestDownloadOverDistantLinkTakesFewRoundTrips(t *testing.T) {
	t.Parallel()
	for _, latency := range []time.Duration{30 * time.Millisecond, 300 * time.Millisecond} {
		runSynctestCase(t, latency.String(), func(t *testing.T) {
			d := startDownload(t, newDownloadSession(memory.NewSemaphore(64<<20)))
			roundTrips := 0
			for received := 0; received < 100e6; roundTrips++ {
				received += d.roundTrip(t, latency, 0) * len(downloadChunk.Bytes)
			}
			// A window of 2 MiB needs 48 round trips, and a few more to grow to that size.
			if roundTrips > 51 {
				t.Errorf("100 MB took %d round trips, want at most 51", roundTrips)
			}
		})
	}
}

func TestReplyWindowIsSmallOnNarrowLink(t *testing.T) {
	t.Parallel()
	const chunkTime = 2100 * time.Millisecond // 1 Mbit/s
	runSynctestCase(t, "from the start", func(t *testing.T) {
		d := startDownload(t, newDownloadSession(nil))
		for range 20 {
			if chunks := d.roundTrip(t, 0, chunkTime); chunks != 1 {
				t.Fatalf("got %d chunks in flight, want 1", chunks)
			}
		}
	})
	runSynctestCase(t, "after a fast start", func(t *testing.T) {
		d := startDownload(t, newDownloadSession(nil))
		for range 10 {
			d.roundTrip(t, 0, 0)
		}
		for range 5 {
			d.roundTrip(t, 0, chunkTime)
		}
		if chunks := d.roundTrip(t, 0, chunkTime); chunks != 1 {
			t.Errorf("got %d chunks in flight, want 1", chunks)
		}
	})
}

func TestGrownWindowsFitIntoMemory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDownloadSession(memory.NewSemaphore(64 << 20))
		downloads := make([]*download, 200)
		for i := range downloads {
			downloads[i] = startDownload(t, s)
			for range 5 {
				downloads[i].roundTrip(t, 0, 0)
			}
		}

		for _, d := range downloads { // the callers have stopped reading
			d.send(t)
		}
		for _, d := range downloads {
			if d.call.err != nil {
				t.Fatalf("call %d failed: %v", d.call.id, d.call.err)
			}
			d.call.Close("")
		}
		if used := s.hub.replyWindowGrowth.Used(); used != 0 {
			t.Errorf("%d bytes of window were not released", used)
		}
	})
}
