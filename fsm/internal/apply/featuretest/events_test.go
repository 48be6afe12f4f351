package featuretest

import (
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestCustomEventsAreStoredAndReadInBoundedBatches(t *testing.T) {
	t.Parallel()
	const count = 20
	h := machinetest.New(t, fsm.Config{})
	start := h.Machine.Feed().LastEvent()
	data := job.JSON(`"` + strings.Repeat("x", job.MaxEventDataBytes-2) + `"`)
	var commands []command.Command
	for range count {
		commands = append(commands, &command.EmitEvent{Event: model.CustomEvent{Type: "order.paid", Subject: "17", Data: data}})
	}
	results := h.Apply(commands...)
	for range 2 { // from memory, and then from SQLite
		if first, err := h.Machine.Feed().SubscribeWithoutRows(start).Next(t.Context()); err != nil || len(first) >= count/2 {
			t.Errorf("a slow consumer received %d large events in one read (error: %v)", len(first), err)
		}
		for i, got := range machinetest.ReadEvents(t, h.Machine.Feed().SubscribeWithoutRows(start), count) {
			want := model.Event{
				ID: job.EventID{Index: results[i].Index, N: results[i].EventPosition}, Time: got.Time, Type: "order.paid",
				Subject: model.Subject{Kind: job.KindCustom, Namespace: job.DefaultNamespace, Name: "17"}, Data: data,
			}
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("event %d is %.200v, want %.200v", i, got, want)
			}
		}
		h.Reopen()
	}
}

func TestBuiltinEventCannotBeForged(t *testing.T) {
	t.Parallel()
	machinetest.New(t, fsm.Config{}).MustReject(&command.EmitEvent{Event: model.CustomEvent{Type: "job.completed"}}, "invalid_value")
}
