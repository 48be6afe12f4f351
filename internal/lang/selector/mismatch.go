package selector

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// DescribeMismatches explains why agents do not match the selector. It groups agents with the same
// reason, as in `env is "dev" (web-1, web-2)`.
//
// For a CEL selector, it can explain only failed equality tests such as labels.env == "prod" (see
// IndexKeys). If every agent passes those tests, it returns "".
func (s *Selector) DescribeMismatches(agents []AgentAttributes) string {
	if s == nil {
		return ""
	}

	idsByReason := make(map[string][]string)
	for _, agent := range agents {
		if reason := s.describeMismatch(agent); reason != "" {
			idsByReason[reason] = append(idsByReason[reason], agent.ID)
		}
	}

	const most = 5
	reasons := slices.SortedFunc(maps.Keys(idsByReason), func(x, y string) int {
		return cmp.Or(cmp.Compare(len(idsByReason[y]), len(idsByReason[x])), strings.Compare(x, y))
	})

	var parts []string
	for _, reason := range sliceutil.First(reasons, most) {
		ids := idsByReason[reason]
		slices.Sort(ids)
		listed := strings.Join(sliceutil.First(ids, most), ", ")
		if len(ids) > most {
			listed += fmt.Sprintf(" and %d more", len(ids)-most)
		}
		parts = append(parts, fmt.Sprintf("%s (%s)", reason, listed))
	}
	if len(reasons) > most {
		parts = append(parts, fmt.Sprintf("%d other reasons", len(reasons)-most))
	}
	return strings.Join(parts, "; ")
}

// describeMismatch returns the first reason that an agent does not match, or "" if it finds none.
func (s *Selector) describeMismatch(agent AgentAttributes) string {
	if s.celProgram != nil {
		return s.describeIndexKeyMismatch(agent)
	}
	for i := range s.shortFormTerms {
		if t := &s.shortFormTerms[i]; !t.matches(agent) {
			return t.describeAgentValue(agent)
		}
	}
	return ""
}

// describeAgentValue describes the agent's actual value of the attribute that the term tests.
func (t *term) describeAgentValue(a AgentAttributes) string {
	switch t.source {
	case sourceQueue:
		return "the agent's queues are " + strings.Join(a.Queues, ", ")
	case sourceType:
		return "the agent handles other job types"
	case sourceGauge:
		if g, ok := a.Gauges[t.lookupName]; ok {
			return fmt.Sprintf("%s is %g", t.lookupName, g)
		}
		return t.lookupName + " is not set"
	case sourceCapability:
		if v, ok := t.agentStringValue(a.Agent); ok {
			return "the handler for " + t.lookupName + " has version " + cmp.Or(v, "unknown")
		}
		return "the agent has no handler for " + t.lookupName
	default:
	}

	name := t.lookupName
	if name == "" {
		name = builtinFieldNames[t.source-sourceID]
	}
	if v, ok := t.agentStringValue(a.Agent); ok {
		return fmt.Sprintf("%s is %q", name, textutil.Excerpt(v))
	}
	return name + " is not set"
}

// describeIndexKeyMismatch finds the first attribute in which the agent differs from the selector's
// index keys. It describes the agent's value, as in `env is "dev"` or `env is not set`. It returns
// "" if the agent matches all of the keys.
func (s *Selector) describeIndexKeyMismatch(a AgentAttributes) string {
	agentValues := make(map[string]string)
	EachIndexKey(a.Agent, func(k IndexKey) { agentValues[k.Field] = k.Value })

	for _, k := range s.indexKeys {
		name := strings.TrimPrefix(k.Field, labelPrefix)
		value, ok := agentValues[k.Field]
		switch {
		case !ok:
			return name + " is not set"
		case value != k.Value:
			return fmt.Sprintf("%s is %q", name, textutil.Excerpt(value))
		}
	}
	return ""
}
