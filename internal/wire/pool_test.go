package wire

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

// TestAppendPooled: lists that grow side by side, in what others have released, keep their own messages.
func TestAppendPooled(t *testing.T) {
	for _, n := range []int{5000, 1, 4, 5, 17, 1024, 4097, 3} {
		var got, want [3][]Message
		for i := range 3 * n {
			m := Message{Ack: &Ack{Job: job.ID(i)}}
			got[i%3], want[i%3] = AppendPooled(got[i%3], &m), append(want[i%3], m)
		}
		for i, list := range got {
			if !slices.Equal(list, want[i]) {
				t.Fatalf("a list of %d has other messages", n)
			}
			if cap(list) > 4*n {
				t.Errorf("a list of %d has room for %d", n, cap(list))
			}
			if slices.ContainsFunc(list[n:cap(list)], func(m Message) bool { return m != Message{} }) {
				t.Errorf("a list of %d keeps messages of another one alive", n)
			}
			ReleasePooled(list)
		}
	}
	ReleasePooled(nil)
}

func TestDecodeFrameInto(t *testing.T) {
	for _, format := range []Format{JSON, Msgpack} {
		frame, err := AppendFrame(nil, format, []Message{{Ack: &Ack{Job: 2}}})
		if err != nil {
			t.Fatal(err)
		}
		kept := &Ack{Job: 1}
		before := []Message{{Ack: kept}, {Bye: &Bye{}}}
		got, err := DecodeFrameInto(before, format, frame, DecodeLimits{})
		if err != nil || len(got) != 1 || got[0].Ack.Job != 2 || &got[0] != &before[0] {
			t.Errorf("%v: %+v, %v", format, got, err)
		}
		if kept.Job != 1 {
			t.Errorf("%v: what an earlier message pointed to was changed", format)
		}
	}
}
