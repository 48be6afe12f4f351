package main

import (
	"cmp"
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
	"time"
)

// The chart's layout, in pixels.
const (
	plotLeft  = 235
	plotWidth = 290
	plotTop   = 88
	rowHeight = 38
	notesLeft = plotLeft + plotWidth + 25
)

// The chart has its own background, because a page's theme can differ from the browser's.
const chartHeader = `<svg xmlns="http://www.w3.org/2000/svg" width="900" height="%[1]d" viewBox="0 0 900 %[1]d" role="img" font-family="Helvetica, Arial, sans-serif" font-size="12">
<title>Orrery's throughput relative to other systems</title>
<style>
svg { color: #1f2328 } rect { fill: #fff } .win { color: #0969da } .loss { color: #bc4c00 }
@media (prefers-color-scheme: dark) {
  svg { color: #e6edf3 } rect { fill: #0d1117 } .win { color: #58a6ff } .loss { color: #f0883e }
}
text, circle { fill: currentColor } path, circle { stroke: currentColor } .cloud { fill: none; stroke-width: 1.5 }
.grid { opacity: 0.15 } .name { font-size: 14px; font-weight: bold } .middle { text-anchor: middle } .end { text-anchor: end }
</style>
<rect width="900" height="%[1]d" rx="6"/>
`

// point is Orrery's median rate divided by another system's, for one shape and profile.
type point struct {
	shape, profile string
	ratio          float64
}

func (p point) outcome() string {
	if p.ratio < 1 {
		return "loss"
	}
	return "win"
}

// chartRow holds all comparisons with one system, sorted by ratio.
type chartRow struct {
	system system
	points []point
}

func (r *results) chartRows() (rows []chartRow) {
	for _, g := range groups {
		for _, sys := range g.systems[1:] {
			if sys.isVariant {
				continue
			}
			i := slices.IndexFunc(rows, func(c chartRow) bool { return c.system.name == sys.name })
			if i < 0 {
				i = len(rows)
				rows = append(rows, chartRow{system: sys})
			}
			rows[i].points = append(rows[i].points, r.points(g, sys)...)
			slices.SortStableFunc(rows[i].points, func(a, b point) int { return cmp.Compare(a.ratio, b.ratio) })
		}
	}
	return slices.DeleteFunc(rows, func(c chartRow) bool { return len(c.points) == 0 })
}

func (r *results) points(g group, other system) (points []point) {
	for _, profile := range profiles {
		for _, sh := range shapes {
			if sh.measuresLatency() || !hasWord(g.shapes, sh.name) {
				continue
			}

			ours := r.summarize(row{profile, sh.name, g.systems[0].name}).rates
			theirs := r.summarize(row{profile, sh.name, other.name}).rates
			if len(ours) > 0 && len(theirs) > 0 {
				points = append(points, point{sh.title, profile, median(ours) / median(theirs)})
			}
		}
	}
	return points
}

// chart is an SVG image with a logarithmic axis from 4^-span to 4^span, so that a win and a loss by
// the same factor are equally far from the center.
type chart struct {
	strings.Builder
	span int
}

// x returns the horizontal position of a ratio.
func (c *chart) x(ratio float64) int {
	return plotLeft + int(math.Round(plotWidth/2*(1+math.Log2(ratio)/float64(2*c.span))))
}

func (c *chart) text(x, y int, class, text string) {
	fmt.Fprintf(c, "<text x=\"%d\" y=\"%d\" class=%q>%s</text>\n", x, y, class, html.EscapeString(text))
}

func (c *chart) drawAxis(bottom int) {
	for power := -c.span; power <= c.span; power++ {
		ratio := math.Pow(4, float64(power))
		label := fmt.Sprintf("%g×", ratio)
		if ratio < 1 {
			label = fmt.Sprintf("1/%g", 1/ratio)
		}
		fmt.Fprintf(c, "<path d=\"M%d %dV%d\" class=\"grid\"/>\n", c.x(ratio), plotTop, bottom)
		c.text(c.x(ratio), bottom+16, "middle", label)
	}

	fmt.Fprintf(c, "<path d=\"M%d %dV%d\"/>\n", c.x(1), plotTop, bottom)
	c.text(c.x(1)-10, plotTop-8, "loss end", "← Orrery is slower")
	c.text(c.x(1)+10, plotTop-8, "win", "Orrery is faster →")
	c.text(notesLeft, plotTop-8, "", "Orrery's worst and best result")
}

func (c *chart) drawRow(top int, row chartRow) {
	fmt.Fprintf(c, "<path d=\"M16 %dH884\" class=\"grid\"/>\n", top)
	c.text(16, top+17, "name", row.system.title)
	c.text(16, top+31, "", row.system.durability)

	for _, p := range row.points {
		y := top + 14 + 11*slices.Index(profiles, p.profile)
		fmt.Fprintf(c, "<circle cx=\"%d\" cy=\"%d\" r=\"4\" class=\"%s %s\"/>\n", c.x(p.ratio), y, p.outcome(), p.profile)
	}

	worst, best := row.points[0], row.points[len(row.points)-1]
	for i, p := range slices.Compact([]point{worst, best}) {
		c.text(notesLeft, top+17+14*i, p.outcome(), fmt.Sprintf("%.2f× %s (%s)", p.ratio, p.shape, p.profile))
	}
}

// renderChart returns an image with a dot for every ratio to another system's rate in the document's tables.
func (r *results) renderChart() string {
	rows := r.chartRows()
	c := &chart{span: 1}
	for _, row := range rows {
		for _, p := range row.points {
			c.span = max(c.span, int(math.Ceil(math.Abs(math.Log2(p.ratio))/2)))
		}
	}

	bottom := plotTop + rowHeight*len(rows)
	fmt.Fprintf(c, chartHeader, bottom+30)
	c.text(16, 28, "name", "Orrery's jobs per second, relative to each system")
	if len(rows) > 0 {
		c.text(16, 48, "",
			"One dot per workload: ● local, ○ with simulated cloud latency. Orrery always uses fsync. Measured on one machine, "+
				r.Trials[0].Time.Format(time.DateOnly)+".")
	}

	c.drawAxis(bottom)
	for i, row := range rows {
		c.drawRow(plotTop+i*rowHeight, row)
	}
	return c.String() + "</svg>\n"
}
