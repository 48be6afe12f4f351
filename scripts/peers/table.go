package main

import (
	"fmt"
	"slices"
	"strings"
)

// results are those of all systems, by name.
type results map[string]*result

// table has a line for each system, how Orrery compares, and why something is missing.
func (r results) table(all []system) string {
	var b strings.Builder
	b.WriteString("| system | version | when a job is acknowledged, it is |")
	for _, h := range headings {
		fmt.Fprintf(&b, " %s |", h)
	}
	b.WriteString("\n" + strings.Repeat("|---", 3+int(columns)) + "|\n")
	for _, s := range all {
		of := r[s.name]
		version := of.version
		if version == "" {
			version = "not measured"
		}
		fmt.Fprintf(&b, "| %s | %s | %s |", s.title, version, s.durability)
		for c := range columns {
			if v, ok := of.median(c); ok {
				fmt.Fprintf(&b, " %s |", c.text(v))
			} else {
				b.WriteString(" – |")
			}
		}
		b.WriteString("\n")
	}
	for _, c := range comparisons(all) {
		b.WriteString(r.compare(c))
	}
	for _, s := range all {
		if err := r[s.name].failed; err != nil {
			fmt.Fprintf(&b, "\n%s: %s.\n", s.title, oneLine(err.Error()))
		}
	}
	return b.String()
}

// comparison is a line that says how many times as good Orrery is as the best of others.
type comparison struct {
	title  string
	ours   []string // of several the best counts, as with the others
	others []string
}

// comparisons compare like with like: as many nodes, and once only those that promise the
// same of an acknowledged job.
func comparisons(all []system) []comparison {
	var out []comparison
	for _, nodes := range []int{1, 3} {
		on := map[int]string{1: "one node", 3: "three nodes"}[nodes]
		var ours, synced, any []string
		for _, s := range all {
			switch {
			case s.nodes != nodes:
			case s.ours:
				ours = append(ours, s.name)
			default:
				any = append(any, s.name)
				if s.synced {
					synced = append(synced, s.name)
				}
			}
		}
		out = append(out, comparison{fmt.Sprintf("**Orrery / best other that syncs first, %s**", on), ours, synced})
		if len(any) > len(synced) {
			out = append(out, comparison{fmt.Sprintf("**Orrery / best other of all, %s**", on), ours, any})
		}
	}
	return out
}

// compare returns the line of a comparison; nothing when no column can be compared.
func (r results) compare(c comparison) string {
	var b strings.Builder
	fmt.Fprintf(&b, "| %s | | |", c.title)
	some := false
	for col := range columns {
		ours, ok := r.best(col, c.ours)
		others, ok2 := r.best(col, c.others)
		if !ok || !ok2 {
			b.WriteString(" – |")
			continue
		}
		some = true
		fmt.Fprintf(&b, " **%.2f ×** |", col.lead(ours, others))
	}
	if !some {
		return ""
	}
	return b.String() + "\n"
}

// best returns the best median of some systems; false when none has one.
func (r results) best(c column, names []string) (float64, bool) {
	var values []float64
	for _, name := range names {
		if v, ok := r[name].median(c); ok && v > 0 {
			values = append(values, v)
		}
	}
	if len(values) == 0 {
		return 0, false
	}
	return slices.MaxFunc(values, func(a, b float64) int {
		if c.lead(a, b) > 1 {
			return 1
		}
		return -1
	}), true
}

// oneLine makes a message fit for a paragraph.
func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }
