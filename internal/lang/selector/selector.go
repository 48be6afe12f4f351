package selector

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/lang/expression"
	"github.com/orrery-io/orrery/internal/lang/textcache"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// MaxSelectorBytes is the maximum length of a selector, in bytes.
const MaxSelectorBytes = 2000

const (
	// maxCostPerAgent limits the work of evaluating a selector for one agent. If the limit is
	// exceeded, the agent does not match.
	maxCostPerAgent = 20_000
	// maxCostPerSelect limits the total work of evaluating a selector for all agents in one call of
	// Select.
	maxCostPerSelect = 4_000_000
	// maxSimpleSelectorBytes is the maximum length, in bytes, of a selector for which IsSimple
	// returns true.
	maxSimpleSelectorBytes = 256
)

// IsSimple reports whether text is a small selector in the short form. Parsing one takes microseconds.
func IsSimple(text string) bool { return len(text) <= maxSimpleSelectorBytes && !isCEL(text) }

// RestrictToAgent returns a selector that matches only the agent with the given ID, and only if
// that agent also matches text. The text must be blank or a valid selector.
func RestrictToAgent(text, id string) string {
	switch {
	case strings.TrimSpace(text) == "":
		return "id=" + strconv.Quote(id)
	case !isCEL(text):
		return "id=" + strconv.Quote(id) + "," + text
	case strings.Contains(text, "//"):
		text += "\n" // otherwise a trailing comment would swallow the closing parenthesis
	}
	return "id == " + strconv.Quote(id) + " && (" + text + ")"
}

// IsRestrictedToAgent reports whether text has the form that [RestrictToAgent] gives it for this agent.
func IsRestrictedToAgent(text, id string) bool {
	return strings.HasPrefix(text, "id="+strconv.Quote(id)) || strings.HasPrefix(text, "id == "+strconv.Quote(id)+" && (")
}

// AgentAttributes holds the attributes of an agent that a selector can test.
type AgentAttributes struct {
	*model.Agent
	// Gauges are the values from the agent's latest heartbeat, or nil if they are not known.
	Gauges map[string]float64
}

// Selector is a parsed agent selector. It is immutable, and a nil Selector matches every agent.
type Selector struct {
	text           string
	shortFormTerms []term
	celProgram     *expression.Program // nil for the short form
	// labelNames and gaugeNames are the labels and gauges that the selector reads.
	labelNames, gaugeNames []string
	indexKeys              []IndexKey
	// literalIDs are the agent IDs that the selector names without wildcards.
	literalIDs []string
	// readsAllGauges is set if the expression uses the gauges map as a whole, such as in a loop.
	readsAllGauges bool
}

// Parse parses a selector in the short form or in CEL. It returns nil for a blank string.
//
// Any error is an *expression.RequestFieldError. The error's message is a phrase such as "is not valid
// UTF-8", so the caller should put the name of the request field in front of it.
func Parse(text string) (*Selector, error) { return parse(text, nil) }

func parse(text string, b *budget.Budget) (*Selector, error) {
	if strings.TrimSpace(text) == "" {
		return nil, nil // a nil selector matches every agent
	}
	switch {
	case len(text) > MaxSelectorBytes:
		return nil, errorAt(0, "is %d bytes long; the limit is %d", len(text), MaxSelectorBytes)
	case !utf8.ValidString(text):
		return nil, errorAt(0, "is not valid UTF-8")
	}

	s := &Selector{text: text}
	var err error
	if isCEL(text) {
		err = s.compileCEL(b)
	} else {
		b.Spend(len(text))
		err = s.parseShortForm()
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// String returns the source text of the selector.
func (s *Selector) String() string {
	if s == nil {
		return ""
	}
	return s.text
}

// NeedsGauges reports whether the selector reads gauges, which agents report in their heartbeats.
func (s *Selector) NeedsGauges() bool { return s != nil && (len(s.gaugeNames) > 0 || s.readsAllGauges) }

// Matches reports whether an agent matches the selector.
func (s *Selector) Matches(a AgentAttributes) bool { return s.MatchesWithin(a, nil) }

// MatchesWithin is like Matches, but charges its work to the budget b, which may be nil. If b.Err()
// returns an error afterward, ignore the result.
func (s *Selector) MatchesWithin(a AgentAttributes, b *budget.Budget) bool {
	if s == nil {
		return true
	}
	if s.celProgram != nil {
		return s.evaluateCEL(a, b.Child(maxCostPerAgent))
	}

	subBudget := b.Child(maxCostPerAgent)
	for i := range s.shortFormTerms {
		t := &s.shortFormTerms[i]
		if !subBudget.Spend(t.cost(a)) || !t.matches(a) {
			return false
		}
	}
	return true
}

// Select returns the agents that match, in their original order. It returns ctx.Err() if ctx is
// done, or a *job.Error if the selector is too expensive to evaluate for this many agents.
func (s *Selector) Select(ctx context.Context, agents []AgentAttributes) ([]AgentAttributes, error) {
	var matches []AgentAttributes
	b := budget.New(ctx, maxCostPerSelect)
	for _, a := range agents {
		if s.MatchesWithin(a, b) {
			matches = append(matches, a)
		}
		if b.Err() != nil {
			return nil, selectError(b, len(agents))
		}
	}
	return matches, nil
}

// selectError returns the error of a selection that used the budget b, or nil if it succeeded.
func selectError(b *budget.Budget, agentCount int) error {
	if errors.Is(b.Err(), budget.ErrExceeded) {
		return job.Errorf(job.Invalid, "invalid_selector", "the selector is too expensive to evaluate for %d agents", agentCount).
			WithHint("start the selector with a comparison that excludes most agents, or use fewer loops")
	}
	return b.Err()
}

// DescribeUnknownNames helps to explain why no agent matches. It looks for a label or gauge that
// the selector uses but that no agent has. It describes the first such name and suggests a similar
// name. If there is no such name, it returns "".
func (s *Selector) DescribeUnknownNames(agents []AgentAttributes) string {
	if s == nil {
		return ""
	}

	labels, gauges := map[string]string{}, map[string]float64{}
	for _, a := range agents {
		maps.Copy(labels, a.AllLabels().Map())
		maps.Copy(gauges, a.Gauges)
	}
	labelNames, gaugeNames := slices.Sorted(maps.Keys(labels)), slices.Sorted(maps.Keys(gauges))

	for _, name := range s.labelNames {
		switch {
		case slices.Contains(labelNames, name):
		case slices.Contains(gaugeNames, name):
			return fmt.Sprintf("no agent has the label %q; to test the gauge, write gauges.%[1]s", name)
		default:
			hint := textutil.DidYouMean(name, append(labelNames, builtinFieldNames...))
			return fmt.Sprintf("no agent has the label %q%s", name, hint)
		}
	}

	for _, name := range s.gaugeNames {
		switch {
		case slices.Contains(gaugeNames, name):
		case slices.Contains(labelNames, name):
			return fmt.Sprintf("no agent reports the gauge %q; to test the label, write labels.%[1]s", name)
		default:
			return fmt.Sprintf("no agent reports the gauge %q%s", name, textutil.DidYouMean(name, gaugeNames))
		}
	}
	return ""
}

// Cache caches parsed selectors. The zero value is ready for use, and is safe for concurrent use. A
// nil Cache parses without caching.
type Cache struct {
	// MaxBytes limits the estimated size of the cache. The default is 16 MiB. The newest selector
	// stays cached even if it alone exceeds the limit. Set MaxBytes before the cache is first used.
	MaxBytes int

	selectors textcache.Cache[*Selector]
}

// maxCachedSelectors limits the number of selectors in a cache. A short selector takes a few
// kilobytes. Cache.MaxBytes separately limits their total estimated size.
const maxCachedSelectors = 1000

// Parse is like the function Parse, but returns a cached selector if there is one.
func (c *Cache) Parse(text string) (*Selector, error) { return c.ParseWithin(text, nil) }

// ParseWithin is like Parse, but charges its work to the budget b, which may be nil. A cached
// selector costs nothing. If b.Err() returns an error afterward, ignore the result.
func (c *Cache) ParseWithin(text string, b *budget.Budget) (*Selector, error) {
	if c == nil {
		return parse(text, b)
	}
	if s, ok := c.selectors.Get(text); ok {
		return s, nil
	}

	s, err := parse(text, b)
	if err != nil {
		return nil, err
	}

	size := 512 + 64*len(text) // estimated heap bytes of a selector in the short form
	if isCEL(text) {
		size = expression.EstimateCompiledBytes(text)
	}
	limits := textcache.Limits{MaxBytes: c.MaxBytes, MaxEntries: maxCachedSelectors}
	return c.selectors.Add(text, s, size, limits), nil
}
