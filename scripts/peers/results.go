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
	colSingleSubmits column = iota
	colBatchSubmits
	col1000Slots
	col100Slots
	colCPUPerJob
	colCalls
	colCPUPerCall
	numColumns
)

var columnHeadings = [numColumns]string{
	colSingleSubmits: fmt.Sprintf("submitted one by one, %d callers", callers),
	colBatchSubmits:  fmt.Sprintf("submitted in batches of %d", batchSize),
	col1000Slots:     "processed, 1,000 slots",
	col100Slots:      "processed, 100 slots",
	colCPUPerJob:     "server CPU per job processed, 1,000 slots",
	colCalls:         fmt.Sprintf("calls answered, %d agents, %d callers", rpcAgentCount, callers),
	colCPUPerCall:    "server CPU per call",
}

// format writes a value with its unit.
func (c column) format(v float64) string {
	if c == colCPUPerJob || c == colCPUPerCall {
		return formatThousands(v) + " µs"
	}
	return formatThousands(v) + "/s"
}

// advantageRatio is how many times as good a is as b.
func (c column) advantageRatio(a, b float64) float64 {
	if c == colCPUPerJob || c == colCPUPerCall {
		return b / a // less is better
	}
	return a / b
}

// columnValues are what one measurement found.
type columnValues map[column]float64

func (f columnValues) String() string {
	var out []string
	for _, c := range slices.Sorted(maps.Keys(f)) {
		out = append(out, c.format(f[c]))
	}
	return strings.Join(out, ", ")
}

// result is what is known of a system.
type result struct {
	version string
	values  [numColumns][]float64
	// err is why something is missing; nil when nothing is.
	err error
}

func (r *result) add(f columnValues) {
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

// formatThousands writes a number without fractions, in groups of three digits; small ones with
// one decimal.
func formatThousands(v float64) string {
	if v < 10 {
		return fmt.Sprintf("%.1f", v)
	}
	s := fmt.Sprintf("%d", int64(math.Round(v)))
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
