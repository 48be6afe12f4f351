package main

import (
	"fmt"
	"slices"
	"strings"
)

// results holds the result of each system, by name.
type results map[string]*result

// table returns a Markdown table with one row per system and rows that compare Orrery with the
// other systems. Errors are listed below the table.
func (r results) table(all []system) string {
	var b strings.Builder
	b.WriteString("| System | Version | Where an acknowledged job is stored |")
	for _, h := range columnHeadings {
		fmt.Fprintf(&b, " %s |", h)
	}
	b.WriteString("\n" + strings.Repeat("|---", 3+int(numColumns)) + "|\n")
	for _, s := range all {
		res := r[s.name]
		version := res.version
		if version == "" {
			version = "not measured"
		}
		fmt.Fprintf(&b, "| %s | %s | %s |", s.title, version, s.durability)
		for c := range numColumns {
			if v, ok := res.median(c); ok {
				fmt.Fprintf(&b, " %s |", c.format(v))
			} else {
				b.WriteString(" – |")
			}
		}
		b.WriteString("\n")
	}
	for _, c := range comparisons(all) {
		b.WriteString(r.comparisonRow(c))
	}
	for _, s := range all {
		if err := r[s.name].err; err != nil {
			fmt.Fprintf(&b, "\n%s: %s.\n", s.title, oneLine(err.Error()))
		}
	}
	return b.String()
}

// comparison is a table row that shows how many times better Orrery is than the best of the other
// systems.
type comparison struct {
	title  string
	orrery []string // the comparison uses the best of these Orrery configurations
	others []string
}

// comparisons returns the table rows that compare Orrery with other systems. Each cluster size (1
// and 3 nodes) gets up to two rows. The first covers only the systems that sync a job to disk
// before acknowledging it. The second covers all systems, and is added only if some of them do not
// sync.
func comparisons(all []system) []comparison {
	var out []comparison
	for _, nodes := range []int{1, 3} {
		on := map[int]string{1: "one node", 3: "three nodes"}[nodes]
		var ours, synced, allOthers []string
		for _, s := range all {
			switch {
			case s.nodes != nodes:
			case s.isOrrery:
				ours = append(ours, s.name)
			default:
				allOthers = append(allOthers, s.name)
				if s.syncsBeforeAck {
					synced = append(synced, s.name)
				}
			}
		}
		out = append(out, comparison{fmt.Sprintf("**Orrery vs. the best other system with fsync, %s**", on), ours, synced})
		if len(allOthers) > len(synced) {
			out = append(out, comparison{fmt.Sprintf("**Orrery vs. the best other system, %s**", on), ours, allOthers})
		}
	}
	return out
}

// comparisonRow returns the table row of a comparison, or "" if no column can be compared.
func (r results) comparisonRow(c comparison) string {
	var b strings.Builder
	fmt.Fprintf(&b, "| %s | | |", c.title)
	hasValue := false
	for col := range numColumns {
		ours, ok := r.best(col, c.orrery)
		others, ok2 := r.best(col, c.others)
		if !ok || !ok2 {
			b.WriteString(" – |")
			continue
		}
		hasValue = true
		fmt.Fprintf(&b, " **%.2f ×** |", col.advantageRatio(ours, others))
	}
	if !hasValue {
		return ""
	}
	return b.String() + "\n"
}

// best returns the best median among the named systems. It returns false if none has a value.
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
		if c.advantageRatio(a, b) > 1 {
			return 1
		}
		return -1
	}), true
}

// oneLine replaces each run of whitespace, including newlines, with a single space.
func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }
