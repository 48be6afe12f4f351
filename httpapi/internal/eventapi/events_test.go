package eventapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/resttest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestChangesAreTruncated(t *testing.T) {
	t.Parallel()
	c := &changeAggregator{visible: visibility{all: true}}
	for id := range job.ID(3 * maxChangedPerKind) {
		c.addEvent(&model.Event{Type: job.JobSubmitted, Subject: model.Subject{Kind: job.KindJob, ID: id + 1}})
	}
	c.addEvent(&model.Event{Type: job.QueuePaused, Subject: model.Subject{Kind: job.KindQueue, Name: "mail"}})
	c.addEvent(&model.Event{Type: job.RunEnded, Subject: model.Subject{Kind: job.KindRun, Name: "nightly", ID: 7}})
	changes := c.takeChanges()
	if !slices.Equal(changes.Changed["queue"], []string{"mail"}) || !slices.Equal(changes.Changed["run"], []string{"7"}) {
		t.Errorf("got changed queues %v and runs %v, want [mail] and [7]", changes.Changed["queue"], changes.Changed["run"])
	}
	if len(changes.Changed["job"]) != maxChangedPerKind || !slices.Equal(changes.TruncatedKinds, []string{"job"}) || changes.Events["job.submitted"] != 3*maxChangedPerKind {
		t.Errorf("got %d changed jobs, truncated kinds %v and event counts %v; want the jobs truncated and all events counted", len(changes.Changed["job"]), changes.TruncatedKinds, changes.Events)
	}
	if c.hasChanges() {
		t.Error("the aggregator still has changes after takeChanges")
	}
}

// An idle stream sends keep-alive comments. Once the stream has read an event, each keep-alive also
// carries the ID of the latest event that was read.
func TestSubscriptionStreamSendsKeepAlives(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		feed := make(chan []model.Event)
		w := httptest.NewRecorder()
		s := rest.NewStream(&rest.Response{ResponseWriter: w}, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody), rest.MediaSSE)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() {
			done <- streamEventsFromSubscription(ctx, s, resttest.FakeSubscription(feed), func(*model.Event) (bool, error) { return true, nil })
		}()
		time.Sleep(rest.KeepAliveInterval + time.Second) // fake time in the synctest bubble
		feed <- []model.Event{{ID: job.EventID{Index: 7, N: 1}}}
		time.Sleep(rest.KeepAliveInterval + time.Second)
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if got := w.Body.String(); got != ": keep-alive\n\n: keep-alive\nid: 7.1\n\n" {
			t.Errorf("got stream %q, want two keep-alives, the second with ID 7.1", got)
		}
	})
}

// stallingContext simulates an overloaded node by delaying every caller of Done.
type stallingContext struct{ context.Context }

func (c stallingContext) Done() <-chan struct{} {
	time.Sleep(time.Second)
	return c.Context.Done()
}

func TestSlowNodeListsAllEvents(t *testing.T) {
	t.Parallel()
	fsmtest.RunInVirtualTime(t, func(t *testing.T, log *fsmtest.FakeRaftLog) {
		log.MustApply(&command.PauseQueue{Queue: "mail", Paused: true})
		h, count := &Handler{Machine: log.Machine}, 0
		filter := eventFilter{visible: visibility{all: true}, types: []string{"queue.paused"}}
		_, err := h.forEachStoredEvent(stallingContext{t.Context()}, job.EventID{}, filter, func(*model.Event) (bool, error) {
			count++
			return true, nil
		})
		if count != 1 || err != nil {
			t.Errorf("got %d events and error %v, want 1 event", count, err)
		}
	})
}
