package feed

import (
	"fmt"
	"hash/crc32"
	"math"
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

func TestFeedEntryEncoding(t *testing.T) {
	t.Parallel()
	e := &Entry{logIndex: 77, time: 123456, events: []model.Event{
		{Type: job.JobSubmitted, Job: 5, JobType: "a", Queue: "default", State: job.Pending},
		{Type: job.JobDispatched, Job: 5, JobType: "a", Queue: "default", State: job.Dispatched, Fence: 77, Attempt: 1, Agent: "g"},
		{Type: job.JobFailed, Job: 2, JobType: "b", Queue: "default", State: job.Failed, Fence: 9, Attempt: 300, Agent: "g", Detail: "no"},
		{Type: job.AgentOffline, Subject: model.Subject{Name: "g"}, Detail: "lost"},
		{Type: job.ScheduleFired, Subject: model.Subject{Name: "s"}, Job: 5, JobType: "a", Queue: "default", State: job.Pending},
		{Type: job.QueuePaused, Subject: model.Subject{Name: "default", Namespace: "other"}},
		{Type: job.SettingsChanged, Detail: "lease"},
		{Type: job.JobChanged, Job: 5, JobType: "a", Queue: "default", FromQueue: "mail", Initiator: "ann", Schedule: "nightly", State: job.Pending},
		{Type: job.JobSubmitted, Job: math.MaxInt64},
		{Type: job.JobSubmitted, Job: 1},
		{Type: "order.paid", Subject: model.Subject{Name: "17", Namespace: "shop"}, Data: job.JSON(`{"total":5}`), Run: 9},
		{Type: "order.paid"},
	}}
	for i := range 40 { // more distinct strings than maxStringsSearched
		e.events = append(e.events, model.Event{Type: job.JobReady, Job: job.ID(i), JobType: fmt.Sprint("t", i%20), Queue: fmt.Sprint("q", i%3)})
	}
	for i := range e.events {
		e.events[i].ID = job.EventID{Index: 77, N: uint32(i)}
		e.events[i].Time = e.time
		s := &e.events[i].Subject
		if s.Kind = e.events[i].Type.Kind(); s.Kind == job.KindJob {
			s.ID = e.events[i].Job
		}
		if s.Namespace == "" && s.Kind != "settings" {
			s.Namespace = job.DefaultNamespace
		}
	}
	doc := appendEntry(nil, e)
	got, err := decodeEntry(77, doc)
	if err != nil || !reflect.DeepEqual(got.events, e.events) || got.time != e.time {
		t.Fatalf("got %+v, %v", got, err)
	}
	for n := range doc {
		if _, err := decodeEntry(77, doc[:n]); err == nil {
			t.Errorf("decoding the first %d of %d bytes succeeded, want an error", n, len(doc))
		}
	}
	if _, err := decodeEntry(77, append(doc, 0)); err == nil {
		t.Error("decoding with a trailing byte succeeded, want an error")
	}
}

// TestStoredEventTypeCodesDoNotChange checks that the existing entries of job.EventTypes keep their
// order. The feed stores a built-in event type as its position in that list, so reordering the list
// would change the meaning of stored events.
func TestStoredEventTypeCodesDoNotChange(t *testing.T) {
	t.Parallel()
	const count, want = 72, 0x1eb746cc
	if got := crc32.ChecksumIEEE([]byte(strings.Join(job.EventTypes()[:count], ","))); got != want {
		t.Errorf("the checksum of the first %d event types is %#x, want %#x; add new types only at the end", count, got, want)
	}
}

func FuzzDecodeFeedEntry(f *testing.F) {
	f.Add(appendEntry(nil, &Entry{time: 1, events: []model.Event{{Type: job.JobReady, Job: 1, JobType: "a", Queue: "a"}, {Job: 3, Detail: "x"}}}))
	f.Add(appendEntry(nil, &Entry{time: 1, events: []model.Event{{Type: job.QueuePaused, Subject: model.Subject{Namespace: "n", Name: "q", ID: 7}}}}))
	f.Add([]byte{entryFormatByte, 0, 0xdd, 0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, doc []byte) {
		e, err := decodeEntry(1, doc)
		if err != nil {
			return
		}
		again, err := decodeEntry(1, appendEntry(nil, e))
		if err != nil || !reflect.DeepEqual(e, again) {
			t.Errorf("a round trip changed %+v to %+v (error: %v)", e, again, err)
		}
	})
}
