package wire

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

// Lists that grow at the same time and reuse each other's released slices must each keep their own
// messages.
func TestAppendPooled(t *testing.T) {
	for _, n := range []int{5000, 1, 4, 5, 17, 1024, 4097, 3} {
		var got, want [3][]Message
		for i := range 3 * n {
			m := Message{Ack: &Ack{Job: job.ID(i)}}
			got[i%3], want[i%3] = AppendPooled(got[i%3], &m), append(want[i%3], m)
		}
		for i, list := range got {
			if !slices.Equal(list, want[i]) {
				t.Fatalf("list of %d messages has the wrong contents", n)
			}
			if cap(list) > 4*n {
				t.Errorf("list of %d messages has capacity %d, want at most four times its length", n, cap(list))
			}
			if slices.ContainsFunc(list[n:cap(list)], func(m Message) bool { return m != Message{} }) {
				t.Errorf("list of %d messages has stale messages in its spare capacity", n)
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
			t.Errorf("%v: got %+v, %v; want one ack for job 2 in the reused slice", format, got, err)
		}
		if kept.Job != 1 {
			t.Errorf("%v: DecodeFrameInto modified the Ack of an earlier message", format)
		}
	}
}
