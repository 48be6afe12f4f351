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
			header := tableHeader
			var lines []string
			for _, sh := range shapes {
				switch {
				case !hasWord(g.shapes, sh.name):
				case sh.measuresLatency(): // such a shape is the only one in its group
					header = latencyHeader
					lines = r.renderLatency(profile, g, sh)
				default:
					lines = append(lines, r.renderShape(profile, g, sh)...)
				}
			}
			if len(lines) > 0 {
				fmt.Fprintf(&section, "\n### %s, %s profile\n\n%s%s", g.title, profile, header, strings.Join(lines, ""))
			}
		}
	}
	return section.String()
}

func (r *results) renderShape(profile string, g group, sh shape) (lines []string) {
	summaries := make([]summary, len(g.systems))
	for i, sys := range g.systems {
		summaries[i] = r.summarize(row{profile, sh.name, sys.name})
	}
	if !slices.ContainsFunc(summaries, func(s summary) bool { return len(s.rates)+s.failures > 0 }) {
		return nil
	}

	title := sh.title
	for i, sys := range g.systems {
		measured := summaries[i]
		rate := "Not measured"
		ratio := ""
		cpu := ""
		note, supported := sys.remark(sh)
		if !supported {
			rate = "No equivalent"
		} else if len(measured.rates)+measured.failures == 0 {
			continue
		}
		if n := len(measured.rates); n > 0 {
			rate = fmt.Sprintf("%s (%s to %s; %d)", thousands(median(measured.rates)), thousands(measured.rates[0]), thousands(measured.rates[n-1]), n)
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
		lines = append(lines, "| "+strings.Join([]string{title, sys.title, sys.durability, rate, ratio, cpu, note}, " | ")+" |\n")
		title = ""
	}
	return lines
}

func (r *results) renderLatency(profile string, g group, sh shape) (lines []string) {
	ours := r.summarize(row{profile, sh.name, g.systems[0].name})
	for i, sys := range g.systems {
		measured := r.summarize(row{profile, sh.name, sys.name})
		if len(measured.rates)+measured.failures == 0 {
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

		cells := []string{sys.title, sys.durability, formatMillis(measured.p50Millis), p50Ratio, formatMillis(measured.p99Millis), p99Ratio, trials}
		lines = append(lines, "| "+strings.Join(cells, " | ")+" |\n")
	}
	return lines
}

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
	if dividend[0] <= divisor[len(divisor)-1] && divisor[0] <= dividend[len(dividend)-1] {
		text += " (ranges overlap)"
	}
	return text
}

func thousands(v float64) string {
	return humanize.Comma(int64(math.RoundToEven(v)))
}
