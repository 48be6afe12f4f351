package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
)

const tableHeader = `| Shape | System | Before the acknowledgment | Jobs/s (range; trials) | Orrery / system | Server CPU per job, Orrery / system | Notes |
|---|---|---|---|---|---|---|
`

const latencyHeader = `| System | Before the acknowledgment | p50, ms (range; trials) | System / Orrery | p99, ms | System / Orrery |
|---|---|---|---|---|---|
`

const orreryRateHeader = `| Setup | Workload | Jobs/s (range; trials) | CPU, µs/job | Cloud profile: jobs/s | CPU, µs/job |
|---|---|---|---|---|---|
`

const orreryLatencyHeader = `| Setup | p50, ms (range; trials) | p99, ms | Cloud profile: p50, ms | p99, ms |
|---|---|---|---|---|
`

// render returns the generated section of the document, which compares each other system with Orrery.
func (r *results) render() string {
	if len(r.Trials) == 0 {
		return ""
	}

	var section strings.Builder
	fmt.Fprintf(&section, "Measured on %s. %s\n", r.Trials[0].Time.Format(time.DateOnly), r.Setup)
	for _, g := range groups {
		for _, profile := range profiles {
			if header, lines := r.renderTable(profile, g); len(lines) > 0 {
				fmt.Fprintf(&section, "\n### %s, %s profile\n\n%s%s", g.title, profile, header, strings.Join(lines, ""))
			}
		}
	}
	return section.String()
}

func (r *results) renderTable(profile string, g group) (header string, lines []string) {
	for _, sh := range shapes {
		if !hasWord(g.shapes, sh.name) {
			continue
		}
		if sh.measuresLatency() { // such a shape is the only one in its group
			return latencyHeader, r.renderLatency(profile, g, sh)
		}
		lines = append(lines, r.renderShape(profile, g, sh)...)
	}
	return tableHeader, lines
}

func (r *results) renderShape(profile string, g group, sh shape) (lines []string) {
	ours := r.summarize(row{profile, sh.name, g.systems[0].name})
	title := sh.title
	for _, sys := range g.systems[1:] {
		theirs := r.summarize(row{profile, sh.name, sys.name})
		if theirs.trials() == 0 {
			continue
		}

		note, _ := sys.remark(sh)
		var cpuRatio string
		if len(ours.rates) > 0 && len(theirs.rates) > 0 {
			cpuRatio = fmt.Sprintf("%.2f", median(ours.micros)/median(theirs.micros))
			if mib := median(theirs.workerMiB); mib > 0 {
				memory := fmt.Sprintf("Worker memory: %.0f MiB (Orrery: %.0f)", mib, median(ours.workerMiB))
				note = strings.TrimPrefix(note+". "+memory, ". ")
			}
		}

		lines = append(lines, tableLine(title, sys.title, sys.durability,
			theirs.formatRate(), compare(ours.rates, theirs.rates), cpuRatio, note))
		title = ""
	}
	return lines
}

func (r *results) renderLatency(profile string, g group, sh shape) (lines []string) {
	ours := r.summarize(row{profile, sh.name, g.systems[0].name})
	for _, sys := range g.systems[1:] {
		theirs := r.summarize(row{profile, sh.name, sys.name})
		if theirs.trials() == 0 {
			continue
		}

		lines = append(lines, tableLine(sys.title, sys.durability,
			theirs.formatMillis(theirs.p50Millis), compare(theirs.p50Millis, ours.p50Millis),
			theirs.formatMillis(theirs.p99Millis), compare(theirs.p99Millis, ours.p99Millis)))
	}
	return lines
}

// renderOrrery returns the generated section of the performance page, which has only Orrery's results.
func (r *results) renderOrrery() string {
	rates, latencies := orreryRateHeader, orreryLatencyHeader
	for _, g := range groups {
		for _, sh := range shapes {
			local := r.summarize(row{localProfile, sh.name, g.systems[0].name})
			cloud := r.summarize(row{cloudProfile, sh.name, g.systems[0].name})
			if !hasWord(g.shapes, sh.name) || local.trials()+cloud.trials() == 0 {
				continue
			}

			if sh.measuresLatency() {
				latencies += tableLine(g.title,
					local.formatMillis(local.p50Millis), local.formatMillis(local.p99Millis),
					cloud.formatMillis(cloud.p50Millis), cloud.formatMillis(cloud.p99Millis))
			} else {
				rates += tableLine(g.title, sh.title, local.formatRate(), local.formatCPU(), cloud.formatRate(), cloud.formatCPU())
			}
		}
	}
	return rates + "\n" + latencies
}

func tableLine(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// format returns the median and range of one of the summary's lists, and the number of trials.
func (s summary) format(sorted []float64, number func(float64) string) string {
	text := "Not measured"
	if len(sorted) > 0 {
		text = fmt.Sprintf("%s (%s to %s; %d)", number(median(sorted)), number(sorted[0]), number(slices.Max(sorted)), len(sorted))
	}
	if s.failures > 0 {
		text += fmt.Sprintf(", **%d failed**", s.failures)
	}
	return text
}

func (s summary) formatRate() string { return s.format(s.rates, thousands) }

func (s summary) formatMillis(sorted []float64) string {
	return s.format(sorted, func(millis float64) string { return fmt.Sprintf("%.1f", millis) })
}

func (s summary) formatCPU() string {
	if len(s.micros) == 0 {
		return ""
	}
	return thousands(median(s.micros))
}

// compare formats the ratio of the medians of two sorted lists. A ratio below 1 is a loss for Orrery.
func compare(dividend, divisor []float64) string {
	if len(dividend) == 0 || len(divisor) == 0 {
		return ""
	}

	ratio := median(dividend) / median(divisor)
	text := fmt.Sprintf("%.2f", ratio)
	if ratio < 1 {
		text = "**" + text + ", Orrery loses**"
	}

	rangesOverlap := dividend[0] <= divisor[len(divisor)-1] && divisor[0] <= dividend[len(dividend)-1]
	if rangesOverlap {
		text += " (ranges overlap)"
	}
	return text
}

func thousands(v float64) string {
	return humanize.Comma(int64(math.RoundToEven(v)))
}
