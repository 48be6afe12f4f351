package main

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// column is something that is measured of every system that offers it.
type column int

const (
	single column = iota
	batched
	manySlots
	fewSlots
	serverCPU
	answered
	callCPU
	columns
)

var headings = [columns]string{
	single:    fmt.Sprintf("submitted one by one, %d callers", callers),
	batched:   fmt.Sprintf("submitted in batches of %d", batchSize),
	manySlots: "processed, 1,000 slots",
	fewSlots:  "processed, 100 slots",
	serverCPU: "server CPU per job processed, 1,000 slots",
	answered:  fmt.Sprintf("calls answered, %d agents, %d callers", calledAgents, callers),
	callCPU:   "server CPU per call",
}

// text writes a value with its unit.
func (c column) text(v float64) string {
	if c == serverCPU || c == callCPU {
		return thousands(v) + " µs"
	}
	return thousands(v) + "/s"
}

// lead is how many times as good a is as b.
func (c column) lead(a, b float64) float64 {
	if c == serverCPU || c == callCPU {
		return b / a // less is better
	}
	return a / b
}

// figures are what one measurement found.
type figures map[column]float64

func (f figures) String() string {
	var out []string
	for _, c := range slices.Sorted(maps.Keys(f)) {
		out = append(out, c.text(f[c]))
	}
	return strings.Join(out, ", ")
}

// result is what is known of a system.
type result struct {
	version string
	values  [columns][]float64
	// failed is why something is missing; nil when nothing is.
	failed error
}

func (r *result) add(f figures) {
	for c, v := range f {
		r.values[c] = append(r.values[c], v)
	}
}

// median returns that of a column; false when there is no value.
func (r *result) median(c column) (float64, bool) {
	if r == nil || len(r.values[c]) == 0 {
		return 0, false
	}
	return median(r.values[c]), true
}

// median is the value in the middle, or what lies between the two there.
func median(values []float64) float64 {
	v := slices.Sorted(slices.Values(values))
	n := len(v)
	return (v[(n-1)/2] + v[n/2]) / 2
}

// thousands writes a number without fractions, in groups of three digits; small ones with
// one decimal.
func thousands(v float64) string {
	if v < 10 {
		return fmt.Sprintf("%.1f", v)
	}
	s := fmt.Sprintf("%d", int64(math.Round(v)))
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
