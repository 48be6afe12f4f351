package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
)

const tableHeader = `| Shape | System | Before the acknowledgment | Jobs/s (range; trials) | Orrery / system | Server CPU, µs/job | Notes |
|---|---|---|---|---|---|---|
`

const latencyHeader = `| System | Before the acknowledgment | p50, ms (range) | System / Orrery | p99, ms (range) | System / Orrery | Trials |
|---|---|---|---|---|---|---|
`

// render returns the generated section of the document.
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
	summaries := make([]summary, len(g.systems))
	for i, sys := range g.systems {
		summaries[i] = r.summarize(row{profile, sh.name, sys.name})
	}
	if !slices.ContainsFunc(summaries, func(s summary) bool { return s.trials() > 0 }) {
		return nil
	}

	title := sh.title
	for i, sys := range g.systems {
		measured := summaries[i]
		note, supported := sys.remark(sh)
		if supported && measured.trials() == 0 {
			continue
		}

		var ratio, cpu string
		rate := "Not measured"
		if !supported {
			rate = "No equivalent"
		}
		if rates := measured.rates; len(rates) > 0 {
			rate = fmt.Sprintf("%s (%s to %s; %d)",
				thousands(median(rates)), thousands(rates[0]), thousands(rates[len(rates)-1]), len(rates))
			cpu = thousands(median(measured.micros))
			if i > 0 {
				ratio = compare(summaries[0].rates, measured.rates)
			}
			if sh.backlog {
				note = thousands(float64(measured.jobs)) + " jobs"
			}
			if mib := median(measured.workerMiB); mib > 0 {
				note = strings.TrimPrefix(note+". Worker memory: "+thousands(mib)+" MiB", ". ")
			}
		}

		if measured.failures > 0 {
			rate += fmt.Sprintf(", **%d failed**", measured.failures)
		}

		lines = append(lines, tableLine(title, sys.title, sys.durability, rate, ratio, cpu, note))
		title = ""
	}
	return lines
}

func (r *results) renderLatency(profile string, g group, sh shape) (lines []string) {
	ours := r.summarize(row{profile, sh.name, g.systems[0].name})
	for i, sys := range g.systems {
		measured := r.summarize(row{profile, sh.name, sys.name})
		if measured.trials() == 0 {
			continue
		}

		var p50Ratio, p99Ratio string
		if i > 0 {
			p50Ratio = compare(measured.p50Millis, ours.p50Millis)
			p99Ratio = compare(measured.p99Millis, ours.p99Millis)
		}
		trials := fmt.Sprint(len(measured.rates))
		if measured.failures > 0 {
			trials += fmt.Sprintf(", **%d failed**", measured.failures)
		}

		p50, p99 := formatMillis(measured.p50Millis), formatMillis(measured.p99Millis)
		lines = append(lines, tableLine(sys.title, sys.durability, p50, p50Ratio, p99, p99Ratio, trials))
	}
	return lines
}

func tableLine(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

func formatMillis(sorted []float64) string {
	if len(sorted) == 0 {
		return "Not measured"
	}
	return fmt.Sprintf("%.1f (%.1f to %.1f)", median(sorted), sorted[0], sorted[len(sorted)-1])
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
