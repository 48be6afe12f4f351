package main

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// column identifies a metric in the results table.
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
	colSingleSubmits: fmt.Sprintf("Single-job submissions, %d callers", callers),
	colBatchSubmits:  fmt.Sprintf("Jobs submitted in batches of %d", batchSize),
	col1000Slots:     "Jobs processed, 1,000 slots",
	col100Slots:      "Jobs processed, 100 slots",
	colCPUPerJob:     "Server CPU time per job, 1,000 slots",
	colCalls:         fmt.Sprintf("Calls, %d agents, %d callers", rpcAgentCount, callers),
	colCPUPerCall:    "Server CPU time per call",
}

// format formats a value with its unit.
func (c column) format(v float64) string {
	if c == colCPUPerJob || c == colCPUPerCall {
		return formatThousands(v) + " µs"
	}
	return formatThousands(v) + "/s"
}

// advantageRatio returns how many times better the value a is than the value b. For example, it
// returns 2 if a is twice the rate or half the CPU time.
func (c column) advantageRatio(a, b float64) float64 {
	if c == colCPUPerJob || c == colCPUPerCall {
		return b / a // lower is better
	}
	return a / b
}

// columnValues holds the results of one measurement.
type columnValues map[column]float64

func (f columnValues) String() string {
	var out []string
	for _, c := range slices.Sorted(maps.Keys(f)) {
		out = append(out, c.format(f[c]))
	}
	return strings.Join(out, ", ")
}

// result holds all measurements of one system.
type result struct {
	version string
	values  [numColumns][]float64
	// err is the reason why measurements are missing, or nil.
	err error
}

func (r *result) add(f columnValues) {
	for c, v := range f {
		r.values[c] = append(r.values[c], v)
	}
}

// median returns the median of a column. It returns false if the column has no values.
func (r *result) median(c column) (float64, bool) {
	if r == nil || len(r.values[c]) == 0 {
		return 0, false
	}
	return median(r.values[c]), true
}

func median(values []float64) float64 {
	v := slices.Sorted(slices.Values(values))
	n := len(v)
	return (v[(n-1)/2] + v[n/2]) / 2
}

// formatThousands rounds v to an integer with thousands separators. Values below 10 keep one
// decimal.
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
