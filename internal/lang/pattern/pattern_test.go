package pattern

import (
	"regexp"
	"runtime"
	"testing"

	"github.com/orrery-io/orrery/internal/lang/budget"
)

// Callers estimate the memory of a compiled pattern from the budget that Compile spent. This test
// checks their assumption that a pattern retains at most 10 bytes per budget step.
func TestBudgetCoversRetainedMemory(t *testing.T) {
	heap := func() int {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	for _, text := range []string{`^(){300}\pLx$`, `^(?:\b){900}\pL$`, `^(?:\pL?x){100}$`, `[a-z]{1000}[a-y]{1000}`, `^[\pL\pN]{300}$`} {
		b, before := budget.Unlimited(), heap()
		var kept []*Pattern
		for range 10 {
			p, err := Compile(text, b)
			if err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			kept = append(kept, p)
		}
		if got := heap() - before; got > 10*b.Used() {
			t.Errorf("%s: retains %d bytes for %d steps, want at most 10 bytes per step", text, got, b.Used())
		}
		runtime.KeepAlive(kept)
	}
}

func FuzzMatchesLikeRegexp(f *testing.F) {
	for _, text := range []string{``, `^a|b$`, `(?i)^A+$`, `\Qa(`, `|a`, `{`, `(?m)^b`, `(?s).`} {
		f.Add(text, "a(\nb")
		f.Add(text, "aa")
	}
	f.Fuzz(func(t *testing.T, text, s string) {
		p, err := Compile(text, budget.WithLimit(100_000))
		if err != nil {
			return
		}
		if got, want := p.MatchString(s), regexp.MustCompile(text).MatchString(s); got != want || p.String() != text {
			t.Errorf("pattern %q (String: %q): MatchString(%q) = %v, want %v", text, p, s, got, want)
		}
	})
}
