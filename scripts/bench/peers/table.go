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

// render returns the generated section of the document.
func (r *results) render() string {
	if len(r.Trials) == 0 {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Measured on %s. %s\n", r.Trials[0].Time.Format(time.DateOnly), r.Setup)
	for _, g := range groups {
		for _, profile := range profiles {
			var lines []string
			for _, sh := range shapes {
				if hasWord(g.shapes, sh.name) {
					lines = append(lines, r.renderShape(profile, g, sh)...)
				}
			}
			if len(lines) > 0 {
				fmt.Fprintf(&b, "\n### %s, %s profile\n\n%s%s", g.title, profile, tableHeader, strings.Join(lines, ""))
			}
		}
	}
	return b.String()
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
		s := summaries[i]
		rate := "Not measured"
		ratio := ""
		cpu := ""
		note, supported := sys.remark(sh)
		if !supported {
			rate = "No equivalent"
		} else if len(s.rates)+s.failures == 0 {
			continue
		}
		if n := len(s.rates); n > 0 {
			rate = fmt.Sprintf("%s (%s to %s; %d)", thousands(median(s.rates)), thousands(s.rates[0]), thousands(s.rates[n-1]), n)
			cpu = thousands(median(s.micros))
			if i > 0 {
				ratio = compare(summaries[0].rates, s.rates)
			}
			if sh.backlog {
				note = thousands(float64(s.jobs)) + " jobs"
			}
			if mib := median(s.workerMiB); mib > 0 {
				note = strings.TrimPrefix(note+". Worker memory: "+thousands(mib)+" MiB", ". ")
			}
		}
		if s.failures > 0 {
			rate += fmt.Sprintf(", **%d failed**", s.failures)
		}
		lines = append(lines, "| "+strings.Join([]string{title, sys.title, sys.durability, rate, ratio, cpu, note}, " | ")+" |\n")
		title = ""
	}
	return lines
}

// compare formats the ratio of the medians of two sorted lists of rates.
func compare(ours, theirs []float64) string {
	if len(ours) == 0 {
		return ""
	}
	ratio := median(ours) / median(theirs)
	text := fmt.Sprintf("%.2f", ratio)
	if ratio < 1 {
		text = "**" + text + ", Orrery loses**"
	}
	if ours[0] <= theirs[len(theirs)-1] && theirs[0] <= ours[len(ours)-1] {
		text += " (ranges overlap)"
	}
	return text
}

func thousands(v float64) string {
	return humanize.Comma(int64(math.RoundToEven(v)))
}
