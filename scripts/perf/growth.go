//go:build ignore

package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// scalingSeries is how figures change with one quantity.
type scalingSeries struct {
	// name is that of the section and of its files, axisLabel what the quantity is.
	name, axisLabel string
	// key makes the key of a figure from the quantity and the figure's own part.
	key    func(x int, metric string) string
	bytes  bool
	curves []curve
	// expectLogarithmic means that nothing may grow worse than the logarithm.
	expectLogarithmic bool
}

// curve is one figure at several quantities. Curves with the same plot share one.
type curve struct {
	plot, label, metric string
	unit                unit
}

func keyInSection(section string) func(int, string) string {
	return func(x int, metric string) string { return fmt.Sprintf("%s/%d/%s", section, x, metric) }
}

// keyByNodeCount finds the figures of the main table.
func keyByNodeCount(x int, metric string) string {
	section, rest, _ := strings.Cut(metric, "/")
	return fmt.Sprintf("%s/%d/%s", section, x, rest)
}

var rateCurves = []curve{
	{"rate", "single submits", "submit/rate", perSecond},
	{"rate", "end to end", "e2e/rate", perSecond},
}

var latencyCurves = []curve{
	{"latency", "submit → start, p50", "latency/start_p50", millis},
	{"latency", "submit → start, p99", "latency/start_p99", millis},
	{"latency", "submit → recorded, p99", "latency/recorded_p99", millis},
}

var scalingSections = []scalingSeries{
	{
		name: "stored", axisLabel: "jobs stored (waiting)", key: keyInSection("stored"), expectLogarithmic: true,
		curves: slices.Concat(rateCurves, latencyCurves, []curve{
			{"memory", "after filling", "filled_rss", byteSize},
			{"memory", "after a restart", "restarted_rss", byteSize},
			{"start", "start until ready", "ready_ms", millis},
		}),
	},
	{
		name: "agents", axisLabel: "agents connected", key: keyInSection("agents"),
		curves: slices.Concat(rateCurves[1:], latencyCurves, []curve{{"memory", "most memory of the node", "latency/rss", byteSize}}),
	},
	{name: "payload", axisLabel: "payload, in bytes", key: keyInSection("payload"), curves: slices.Concat(rateCurves, latencyCurves, []curve{
		{"memory", "most memory of the node, end to end", "e2e/rss", byteSize},
	})},
	{name: "nodes", axisLabel: "nodes on this machine", key: keyByNodeCount, curves: slices.Concat(rateCurves, latencyCurves)},
}

// point is a figure at a quantity.
type point struct {
	x int
	f *Measurement
}

// points are those that are known, in order.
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

// xValues are all quantities of which anything is known.
func (g scalingSeries) xValues(s *Store) (all []int) {
	for _, c := range g.curves {
		for _, p := range g.points(s, c.metric) {
			all = append(all, p.x)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// noiseTolerance is how much worse than the law a figure may be without telling anything: runs
// of the same differ by as much.
const noiseTolerance = 1.2

// compareWithLogGrowth compares the cost at the largest quantity with that at the one before:
// it may have grown as their logarithms have. Before that caches fill up, which says
// nothing about the law. Text is "" when there are no two such points.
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
	text := fmt.Sprintf("cost × %.2f, logarithm × %.2f", ratio, allowed)
	if ratio > allowed*noiseTolerance {
		return "**worse**: " + text
	}
	return "no worse: " + text
}
