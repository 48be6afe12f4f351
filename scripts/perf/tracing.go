//go:build ignore

package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
)

// discardSpans stands in for a collector, which would normally run on another machine.
func discardSpans([]string) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Printf("http://%s\n", l.Addr())
	return http.Serve(l, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
}

// printTracingCost compares the throughput and the nodes' CPU time per job. Each ratio comes from runs
// in the same round, so that a slow change in the machine's speed cancels out.
func printTracingCost(args []string) error {
	results, _, err := readResults(args[0])
	if err != nil {
		return err
	}
	metrics := []struct {
		key, unit string
		scale     float64
	}{{"rate", "jobs/s", 1}, {"cpu_ms", "CPU µs/job", 1000}}
	fmt.Printf("%-12s %-16s %-11s %10s %10s %7s  %s\n", "submissions", "comparison", "unit", "before", "after", "ratio", "range")
	for _, pair := range [][2]string{{"baseline", "off"}, {"off", "sampled"}} {
		for _, load := range []string{"batched", "single"} {
			for _, m := range metrics {
				suffix := "/" + load + "/" + m.key
				before, after := &Measurement{Values: results[pair[0]+suffix]}, &Measurement{Values: results[pair[1]+suffix]}
				if len(before.Values) == 0 && pair[0] == "baseline" {
					continue
				}
				if len(before.Values) == 0 || len(before.Values) != len(after.Values) {
					return fmt.Errorf("got %d and %d results for %v%s, want pairs", len(before.Values), len(after.Values), pair, suffix)
				}
				ratios := new(Measurement)
				for i, v := range before.Values {
					ratios.Values = append(ratios.Values, after.Values[i]/v)
				}
				fmt.Printf("%-12s %-16s %-11s %10.1f %10.1f %7.3f  %.3f – %.3f\n", load, pair[0]+" → "+pair[1], m.unit,
					before.median()*m.scale, after.median()*m.scale, ratios.median(), ratios.min(), ratios.max())
			}
		}
	}
	return nil
}
