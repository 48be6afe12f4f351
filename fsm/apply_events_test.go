package fsm

import (
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestCustomEventsAreStoredAndReadInBoundedBatches(t *testing.T) {
	t.Parallel()
	const count = 20
	h := newHarness(t, Config{})
	start := h.machine.Feed().LastEvent()
	data := job.JSON(`"` + strings.Repeat("x", job.MaxEventDataBytes-2) + `"`)
	var commands []command.Command
	for range count {
		commands = append(commands, &command.EmitEvent{Event: model.CustomEvent{Type: "order.paid", Subject: "17", Data: data}})
	}
	results := h.apply(commands...)
	for range 2 { // from memory, and then from SQLite
		if first, err := h.machine.Feed().SubscribeWithoutRows(start).Next(t.Context()); err != nil || len(first) >= count/2 {
			t.Errorf("a slow consumer received %d large events in one read (error: %v)", len(first), err)
		}
		for i, got := range readEvents(t, h.machine.Feed().SubscribeWithoutRows(start), count) {
			want := model.Event{
				ID: job.EventID{Index: results[i].Index, N: results[i].EventPosition}, Time: got.Time, Type: "order.paid",
				Subject: model.Subject{Kind: job.KindCustom, Namespace: job.DefaultNamespace, Name: "17"}, Data: data,
			}
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("event %d is %.200v, want %.200v", i, got, want)
			}
		}
		h.reopen()
	}
}

func TestBuiltinEventCannotBeForged(t *testing.T) {
	t.Parallel()
	newHarness(t, Config{}).mustReject(&command.EmitEvent{Event: model.CustomEvent{Type: "job.completed"}}, "invalid_value")
}
