package referencetest

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/sliceutil"
)

// Event is an observable effect of a run. Its Text is one of the following:
//   - The payload of a job, call or compensation that started.
//   - A string returned by [EmitEvent] or [RunEnded].
//   - [RetryRejected].
type Event struct {
	At   int64
	Text string
}

// RetryRejected is the event for a retry that is not allowed.
const RetryRejected = "retry rejected"

// EmitEvent returns the event for an emit step. The data must be canonical JSON.
func EmitEvent(eventType, data string) string { return EmitPrefix + eventType + " " + data }

// EmitPrefix starts every string that [EmitEvent] returns.
const EmitPrefix = "emit "

// RunEnded returns the event for the end of the top-level run. The output must be canonical JSON.
func RunEnded(state, errorKind, output string) string {
	switch {
	case state == completed:
		return "run completed: " + output
	case state == cancelled && errorKind != terminatedKind:
		return "run cancelled"
	}
	return "run " + state + ": " + errorKind
}

// Trace lists the events of a program.
type Trace []Event

// Add appends an event.
func (t *Trace) Add(at int64, text string) { *t = append(*t, Event{at, text}) }

// Sorted returns the events sorted by time. Simultaneous events are sorted by text.
func (t Trace) Sorted() Trace {
	return slices.SortedFunc(slices.Values(t), func(a, b Event) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Text, b.Text))
	})
}

// String returns one line for each event.
func (t Trace) String() string {
	var b strings.Builder
	for _, e := range t {
		fmt.Fprintf(&b, "%9d %s\n", e.At, e.Text)
	}
	return b.String()
}

// Interpret returns the trace of p when simultaneous events happen in the default order.
func Interpret(p *Program) Trace {
	trace, _ := interpret(p, nil)
	return trace
}

// Verdict is the result of [CheckTrace].
type Verdict int

const (
	// Legal means that the interpreter produced the same trace.
	Legal Verdict = iota
	// Illegal means that the trace has an extra or missing event. CheckTrace tried different orderings
	// of simultaneous events, and none of them explains the difference.
	Illegal
	// Undecided means that the trace may still be legal, although CheckTrace could not reproduce it.
	// Reordering simultaneous events changed the event at which the traces first differ, so an
	// order that CheckTrace did not try might match.
	Undecided
)

// CheckTrace searches for an order of simultaneous events that makes the interpreter produce the given
// sorted trace. The last argument limits the number of orders to try. It returns the verdict and
// the closest trace that the interpreter produced.
//
// Each try reorders the events at one or two points in time. These points lie at or before the
// first difference between the traces. The search keeps the new order unless it makes the traces
// differ earlier.
func CheckTrace(p *Program, got Trace, tries int) (Verdict, Trace) {
	random := rand.New(rand.NewPCG(p.Seed, 1))
	best := taskOrder{}
	want, ties := interpret(p, best)
	verdict := Illegal
	for ; !slices.Equal(got, want); tries-- {
		matched, differsAt := firstDifference(got, want)
		candidates := sliceutil.Filter(ties, func(t int64) bool { return t <= differsAt })
		if tries == 0 || len(candidates) == 0 {
			return verdict, want
		}

		next := reorder(best, candidates, random)
		trace, nextTies := interpret(p, next)
		nextMatched, _ := firstDifference(got, trace)
		if nextMatched < matched {
			producesMissingEvent := matched < len(got) && slices.Contains(trace, got[matched]) && !slices.Contains(want, got[matched])
			if producesMissingEvent {
				verdict = Undecided // although this order differs elsewhere
			}
			continue
		}

		sharedWithBest, _ := firstDifference(want, trace)
		switch {
		case nextMatched > matched:
			verdict = Illegal // the earlier difference is explained, and nothing is known yet about the next one
		case sharedWithBest == matched && len(trace) > matched:
			verdict = Undecided // the order affects the very event at which the traces differ
		}
		best = next
		want = trace
		ties = nextTies
	}
	return Legal, want
}

// reorder returns a copy of order with new random seeds for one or two of the given times, which are sorted.
func reorder(order taskOrder, times []int64, random *rand.Rand) taskOrder {
	next := maps.Clone(order)
	for range 1 + random.IntN(2) {
		// Prefer the last times, which are shortly before the traces first differ. The events there
		// are the most likely cause of the difference.
		back := random.IntN(1 + random.IntN(len(times)))
		if random.IntN(4) == 0 { // the start has the most ties, and its order can show much later
			back = len(times) - 1
		}
		next[times[len(times)-1-back]] = random.Uint64()
	}
	return next
}

// firstDifference returns the length of the common prefix of two traces, and the time of the first
// event after it.
func firstDifference(a, b Trace) (n int, at int64) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}

	at = math.MaxInt64
	for _, t := range []Trace{a, b} {
		if n < len(t) {
			at = min(at, t[n].At)
		}
	}
	return n, at
}
