package featuretest

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

// eventCountingWriter counts the events written to a stream and discards them.
type eventCountingWriter struct {
	header           http.Header
	streamsStartedWG *sync.WaitGroup
	eventsRemaining  *atomic.Int64
	done             chan<- struct{}
}

func (w *eventCountingWriter) Header() http.Header { return w.header }
func (w *eventCountingWriter) WriteHeader(int)     { w.streamsStartedWG.Done() }
func (w *eventCountingWriter) Flush()              {}

func (w *eventCountingWriter) Write(b []byte) (int, error) {
	if n := int64(bytes.Count(b, []byte("\nevent: job."))); n > 0 && w.eventsRemaining.Add(-n) == 0 {
		w.done <- struct{}{}
	}
	return len(b), nil
}

// BenchmarkFanOut measures the time from proposing a log entry with 500 submissions until all 500
// events have been written to every listener.
func BenchmarkFanOut(b *testing.B) {
	for _, listeners := range []int{1, 10, 100} {
		b.Run(fmt.Sprint("listeners=", listeners), func(b *testing.B) {
			const batch = 500
			t := newTestAPI(b)
			ctx, stop := context.WithCancel(b.Context())
			var left atomic.Int64
			done := make(chan struct{})
			var streams, started sync.WaitGroup
			started.Add(listeners)
			for range listeners {
				r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:7700/v1/events?after=latest", nil)
				if err != nil {
					b.Fatal(err)
				}
				r.Header.Set("Accept", rest.MediaSSE)
				w := &eventCountingWriter{header: http.Header{}, streamsStartedWG: &started, eventsRemaining: &left, done: done}
				streams.Go(func() { t.ServeHTTP(w, r) })
			}
			started.Wait()
			items := make([]command.Command, batch)
			for i := range items {
				items[i] = &command.Submit{Spec: model.Spec{Type: "email.send", Queue: "default", Payload: job.JSON(`{"to":"ada@example.org"}`), MaxAttempts: 1}}
			}
			b.ReportAllocs()
			for b.Loop() {
				left.Store(int64(batch * listeners))
				t.propose(items...)
				<-done
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*batch*listeners), "ns/event")
			stop()
			streams.Wait()
		})
	}
}
