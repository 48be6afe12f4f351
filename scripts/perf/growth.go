//go:build ignore

package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// scalingSeries describes how measurements change with one parameter, such as the number of agents.
type scalingSeries struct {
	// name is the name of the section and the prefix of its plot files. axisLabel is the
	// parameter's name in the plots.
	name, axisLabel string
	// key returns the key in Store.Measurements under which a metric is stored for the parameter
	// value x.
	key    func(x int, metric string) string
	bytes  bool
	curves []curve
	// expectLogarithmic is set if costs should grow at most logarithmically with the parameter.
	expectLogarithmic bool
}

// curve describes one line in a plot: how one metric changes with the parameter. Curves with the
// same plot name are drawn in the same plot.
type curve struct {
	plot, label, metric string
	unit                unit
}

func keyInSection(section string) func(int, string) string {
	return func(x int, metric string) string { return fmt.Sprintf("%s/%d/%s", section, x, metric) }
}

// keyByNodeCount returns the store key of a metric for a cluster of x nodes. For example,
// "batch/rate" with x = 3 becomes "batch/3/rate".
func keyByNodeCount(x int, metric string) string {
	section, rest, _ := strings.Cut(metric, "/")
	return fmt.Sprintf("%s/%d/%s", section, x, rest)
}

var rateCurves = []curve{
	{"rate", "Single-job submissions", "submit/rate", perSecond},
	{"rate", "End-to-end throughput", "e2e/rate", perSecond},
}

var latencyCurves = []curve{
	{"latency", "Submission to start, p50", "latency/start_p50", millis},
	{"latency", "Submission to start, p99", "latency/start_p99", millis},
	{"latency", "Submission to recorded result, p99", "latency/recorded_p99", millis},
}

var scalingSections = []scalingSeries{
	{
		name: "stored", axisLabel: "Stored pending jobs", key: keyInSection("stored"), expectLogarithmic: true,
		curves: slices.Concat(rateCurves, latencyCurves, []curve{
			{"memory", "Memory after submitting", "filled_rss", byteSize},
			{"memory", "Memory after a restart", "restarted_rss", byteSize},
			{"start", "Startup time", "ready_ms", millis},
		}),
	},
	{
		name: "agents", axisLabel: "Connected agents", key: keyInSection("agents"),
		curves: slices.Concat(rateCurves[1:], latencyCurves, []curve{{"memory", "Peak node memory", "latency/rss", byteSize}}),
	},
	{name: "payload", axisLabel: "Payload size in bytes", key: keyInSection("payload"), curves: slices.Concat(rateCurves, latencyCurves, []curve{
		{"memory", "Peak node memory, end to end", "e2e/rss", byteSize},
	})},
	{name: "nodes", axisLabel: "Nodes on one machine", key: keyByNodeCount, curves: slices.Concat(rateCurves, latencyCurves)},
}

// point is a measurement at parameter value x.
type point struct {
	x int
	f *Measurement
}

// points returns the stored measurements of a metric, sorted by x.
func (g scalingSeries) points(s *Store, metric string) (found []point) {
	for key, f := range s.Measurements {
		for part := range strings.SplitSeq(key, "/") {
			if x, err := strconv.Atoi(part); err == nil && g.key(x, metric) == key {
				found = append(found, point{x, f})
			}
		}
	}
	slices.SortFunc(found, func(a, b point) int { return a.x - b.x })
	return found
}

// xValues returns the sorted parameter values for which any curve has a measurement.
func (g scalingSeries) xValues(s *Store) (all []int) {
	for _, c := range g.curves {
		for _, p := range g.points(s, c.metric) {
			all = append(all, p.x)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// noiseTolerance allows for measurement noise when a cost's growth is compared with logarithmic
// growth. The cost is reported as worse than logarithmic only if its growth exceeds the logarithm's
// by more than this factor. Repeated runs of one benchmark vary by about the same factor.
const noiseTolerance = 1.2

// compareWithLogGrowth returns a verdict on whether the cost grew faster than the logarithm of x,
// such as "logarithmic or better: cost × 1.10, log × 1.20".
//
// It compares only the last two points. At small values of x the caches are still filling up, which
// would distort the result. It returns "" if fewer than two points have an x of 1,000 or more.
func compareWithLogGrowth(pts []point, u unit) string {
	pts = slices.DeleteFunc(slices.Clone(pts), func(p point) bool { return p.x < 1000 })
	if len(pts) < 2 {
		return ""
	}
	first, last := pts[len(pts)-2], pts[len(pts)-1]
	ratio := last.f.median() / first.f.median()
	if u == perSecond {
		ratio = 1 / ratio
	}
	allowed := math.Log(float64(last.x)) / math.Log(float64(first.x))
	text := fmt.Sprintf("cost × %.2f, log × %.2f", ratio, allowed)
	if ratio > allowed*noiseTolerance {
		return "**worse than logarithmic**: " + text
	}
	return "logarithmic or better: " + text
}
