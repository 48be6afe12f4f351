package fsm

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestRequestIndex(t *testing.T) {
	t.Parallel()
	var x requestIndex
	const n = 100_000
	key := func(i int) requestKey { return keyOfRequest(fmt.Sprint(i)) }
	for i := range n {
		x.add(key(i), int64(i/10), job.Duration(i*10))
	}
	if len(x.generations) < 5 {
		t.Errorf("%d generations", len(x.generations))
	}
	slots := 0
	for _, g := range x.generations {
		slots += len(g.slots)
	}
	if slots > n*3/2 {
		t.Errorf("%d slots for %d keys", slots, n)
	}
	for i := range n {
		if got := x.candidateRows(nil, key(i), 0); !slices.Contains(got, int64(i/10)) && i >= 10 {
			t.Fatalf("key %d: rows %v", i, got)
		}
	}
	false1 := 0
	for i := range n {
		false1 += len(x.candidateRows(nil, key(n+i), 0))
	}
	if false1 > 20 {
		t.Errorf("%d rows for keys that are not there", false1)
	}
	x.drop(n/10 - 1)
	if len(x.generations) != 0 {
		t.Errorf("%d generations are left", len(x.generations))
	}
}

// BenchmarkRequests applies jobs with a request each, and batches of one.
func BenchmarkRequests(b *testing.B) {
	for _, name := range []string{"none", "single", "batch"} {
		b.Run(name, func(b *testing.B) {
			m := benchMachine(b)
			ctx, cancel := context.WithCancel(b.Context())
			done := make(chan error, 1)
			go func() { done <- m.Run(ctx) }()
			c := &lifecycleGenerator{index: 1, now: 1_700_000_000_000}
			t := &benchTimer{b: b}
			n := 0
			for b.Loop() {
				b.StopTimer()
				items := make([]command.Item, jobsPerEntry)
				r := command.NewRequest(fmt.Sprint("batch-", c.index))
				for i := range items {
					items[i].Command = &command.Submit{Spec: job.Spec{Type: "email.send", Queue: "default", Payload: payload200, Priority: 4, MaxAttempts: 5}}
					switch name {
					case "single":
						items[i].Request = command.NewRequest(fmt.Sprintf("single-request-of-%d", n))
						n++
					case "batch":
						items[i].Request, items[i].Part = r, uint32(i) //nolint:gosec // small
					}
				}
				entries := []Entry{c.entry(b, items)}
				t.start()
				if _, err := m.Apply(entries); err != nil {
					b.Fatal(err)
				}
				t.stop()
				t.jobs += jobsPerEntry
				b.StartTimer()
			}
			b.StopTimer()
			t.start()
			if err := m.flushNow(flushOptions{}); err != nil {
				b.Fatal(err)
			}
			t.stop()
			t.report()
			cancel()
			if err := <-done; err != nil {
				b.Fatal(err)
			}
			s := m.RequestStats()
			if s.Results > 0 {
				b.ReportMetric(float64(s.Bytes)/float64(s.Results), "bytes/request")
			}
		})
	}
}
