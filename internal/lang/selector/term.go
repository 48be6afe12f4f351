package selector

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/expression"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// term is one condition of a short-form selector, such as env=prod.
type term struct {
	source     attributeKind
	lookupName string // the name of the label, gauge or job type
	op         operator
	// operands are the values to compare with. For = and != there may be several alternatives, as
	// in env=dev|prod.
	operands []globValue
	// numericOperand is the operand parsed as a number, for comparisons with a gauge.
	numericOperand float64
}

// attributeKind identifies which attribute of an agent is tested by a term.
type attributeKind uint8

const (
	sourceLabel attributeKind = iota
	sourceGauge
	sourceID
	sourceName
	sourceGroup
	sourceNode
	sourceVersion
	sourceQueue
	sourceType
	// sourceCapability is the version of the agent's handler for a job type.
	sourceCapability
)

// builtinFieldNames are the names that refer to agent attributes instead of labels. Their order
// matches the constants from sourceID to sourceType.
var builtinFieldNames = []string{"id", "name", "group", "node", "version", "queue", "type"}

// builtinGaugeNames are the gauges that need no prefix in a comparison such as cpu<0.5. Any other bare
// name is a label, because labels are granted, whereas an agent can report any gauge.
var builtinGaugeNames = []string{"cpu", "memory", "load"}

type operator uint8

const (
	opExists operator = iota
	opNotExists
	opEqual
	opNotEqual
	opLess
	opLessOrEqual
	opGreater
	opGreaterOrEqual
)

// operatorTokens lists the operators in the order in which the parser tries them. An operator such
// as "<=" must come before its prefix "<".
var operatorTokens = []struct {
	text string
	op   operator
}{
	{"!=", opNotEqual},
	{"==", opEqual},
	{"=", opEqual},
	{"<=", opLessOrEqual},
	{">=", opGreaterOrEqual},
	{"<", opLess},
	{">", opGreater},
}

// globValue is an operand that may contain wildcards. In an unquoted operand, * matches any
// sequence of characters. A quoted operand is matched literally.
type globValue struct {
	text   string
	quoted bool
}

// isLiteral reports whether v has no wildcards.
func (v globValue) isLiteral() bool { return v.quoted || !strings.Contains(v.text, "*") }

// matches reports whether s matches the operand. The text before the first * must be a prefix of s, the
// text after the last * must be a suffix, and the parts between them must occur in order.
func (v globValue) matches(s string) bool {
	if v.isLiteral() {
		return s == v.text
	}

	prefix, rest, _ := strings.Cut(v.text, "*")
	s, ok := strings.CutPrefix(s, prefix)
	for ok {
		part, afterStar, hasStar := strings.Cut(rest, "*")
		if !hasStar {
			return strings.HasSuffix(s, part)
		}
		_, s, ok = strings.Cut(s, part)
		rest = afterStar
	}
	return false
}

// cost returns an upper bound on the work units needed to match the term against an agent.
func (t *term) cost(a AgentAttributes) int {
	const bytesPerStep = 32
	valueCount, valueBytes := 1, 0
	switch t.source {
	case sourceQueue:
		valueCount = len(a.Queues)
		for _, q := range a.Queues {
			valueBytes += len(q)
		}
	case sourceType:
		valueCount = len(a.Capabilities)
		for _, c := range a.Capabilities {
			valueBytes += len(c.Type)
		}
	case sourceCapability:
		valueCount += len(a.Capabilities) / 10 // for finding the handler, whose version is then a single string
		fallthrough
	default:
		text, _ := t.agentStringValue(a.Agent)
		valueBytes = len(text)
	}

	steps := 1
	for _, v := range t.operands {
		if t.op >= opLess { // versions are compared part by part
			steps += (valueBytes + len(v.text)) / 4
		}
		steps += valueCount*(1+len(v.text)/bytesPerStep) + valueBytes/bytesPerStep
	}
	return max(steps, valueCount)
}

func (t *term) matches(a AgentAttributes) bool {
	switch t.source {
	case sourceQueue:
		// For example, queue=a|b is true if any queue is a or b, and queue!=a|b is true if none is.
		return slices.ContainsFunc(a.Queues, t.hasOperandFor) == (t.op == opEqual)
	case sourceType:
		return slices.ContainsFunc(a.Capabilities, t.selectsHandler) == (t.op == opEqual)
	case sourceGauge:
		g, ok := a.Gauges[t.lookupName]
		return t.matchesGauge(g, ok)
	default:
		return t.matchesString(t.agentStringValue(a.Agent))
	}
}

// agentStringValue returns the string attribute that the term tests, and whether the agent has it.
func (t *term) agentStringValue(a *model.Agent) (string, bool) {
	switch t.source {
	case sourceID:
		return a.ID, true
	case sourceName:
		return a.Name, true
	case sourceGroup:
		return a.Group, a.Group != ""
	case sourceNode:
		return a.Node, a.Node != ""
	case sourceVersion:
		return a.Version, a.Version != ""
	case sourceCapability:
		c, ok := a.Handler(t.lookupName)
		return c.Version, ok
	default:
		return a.Label(t.lookupName)
	}
}

// hasOperandFor reports whether any of the term's operands matches s.
func (t *term) hasOperandFor(s string) bool {
	return slices.ContainsFunc(t.operands, func(v globValue) bool { return v.matches(s) })
}

// selectsHandler reports whether an operand matches a handler's type, or the handler's pattern matches an operand.
func (t *term) selectsHandler(c job.Capability) bool {
	return slices.ContainsFunc(t.operands, func(v globValue) bool { return v.matches(c.Type) || job.MatchesType(c.Type, v.text) })
}

// matchesString evaluates the term against a string attribute. The present argument is false if the
// agent lacks the attribute.
func (t *term) matchesString(s string, present bool) bool {
	switch t.op {
	case opExists, opNotExists:
		return present == (t.op == opExists)
	case opEqual, opNotEqual:
		return (present && t.hasOperandFor(s)) == (t.op == opEqual)
	default:
		return present && s != "" && t.opAcceptsOrdering(CompareVersions(s, t.operands[0].text))
	}
}

// matchesGauge evaluates the term against a gauge. The present argument is false if the agent lacks
// the gauge.
func (t *term) matchesGauge(gauge float64, present bool) bool {
	switch {
	case t.op == opExists, t.op == opNotExists:
		return present == (t.op == opExists)
	case !present:
		return t.op == opNotEqual
	case gauge < t.numericOperand:
		return t.opAcceptsOrdering(-1)
	case gauge > t.numericOperand:
		return t.opAcceptsOrdering(1)
	}
	return gauge == t.numericOperand && t.opAcceptsOrdering(0) // false if either number is NaN
}

// opAcceptsOrdering reports whether the comparison result c, as returned by cmp.Compare, satisfies
// the term's operator.
func (t *term) opAcceptsOrdering(c int) bool {
	switch t.op {
	case opEqual:
		return c == 0
	case opNotEqual:
		return c != 0
	case opLess:
		return c < 0
	case opLessOrEqual:
		return c <= 0
	case opGreater:
		return c > 0
	case opGreaterOrEqual:
		return c >= 0
	default:
		return false
	}
}

// termParser parses the short form.
type termParser struct {
	text   string
	offset int // in bytes
}

// parseShortForm parses s.text as a comma-separated list of terms.
func (s *Selector) parseShortForm() error {
	p := termParser{text: s.text}
	for {
		t, err := p.parseTerm()
		if err != nil {
			return err
		}

		switch t.source {
		case sourceLabel:
			s.labelNames = append(s.labelNames, t.lookupName)
		case sourceGauge:
			s.gaugeNames = append(s.gaugeNames, t.lookupName)
		default:
		}
		s.shortFormTerms = append(s.shortFormTerms, t)
		s.literalIDs = append(s.literalIDs, t.literalIDs()...)
		if k, ok := t.indexKey(); ok {
			s.indexKeys = append(s.indexKeys, k)
		}

		p.skipSpaces()
		if p.offset == len(p.text) {
			return nil
		}
		if !p.isAt(",") {
			return p.errorAt(p.offset, "expected a comma before %q", textutil.Excerpt(p.text[p.offset:]))
		}
		p.offset++
	}
}

func (p *termParser) isAt(text string) bool { return strings.HasPrefix(p.text[p.offset:], text) }

func (p *termParser) skipSpaces() {
	p.offset = len(p.text) - len(strings.TrimLeft(p.text[p.offset:], " \t\r\n"))
}

// readUntil consumes and returns the text before the first of the delimiters, without trailing
// white space.
func (p *termParser) readUntil(delimiters string) string {
	n := strings.IndexAny(p.text[p.offset:], delimiters)
	if n < 0 {
		n = len(p.text) - p.offset
	}
	s := p.text[p.offset : p.offset+n]
	p.offset += n
	return strings.TrimRight(s, " \t\r\n")
}

// parseTerm parses one term, which has the form NAME, !NAME or NAME OPERATOR VALUES.
func (p *termParser) parseTerm() (term, error) {
	p.skipSpaces()
	start := p.offset
	negated := p.isAt("!")
	if negated {
		p.offset++
		p.skipSpaces()
	}

	nameOffset := p.offset
	name := p.readUntil("=!<>,")
	t, err := p.resolveName(name, nameOffset)
	if err != nil {
		return t, err
	}

	t.op = p.parseOperator()

	switch {
	case t.op == opExists && p.isAt("!"):
		return t, p.errorAt(p.offset, "expected != after %q", textutil.Excerpt(name))
	case t.op == opExists && (t.source == sourceQueue || t.source == sourceType):
		return t, p.errorAt(start, "%s needs a value, as in %[1]s=mail", name)
	case t.op == opExists && negated:
		t.op = opNotExists
		return t, nil
	case t.op == opExists:
		return t, nil
	case negated:
		return t, p.errorAt(start, "a comparison cannot start with !; use %s!=VALUE", textutil.Excerpt(name))
	}
	err = p.parseOperands(&t, name)
	return t, err
}

// parseOperator consumes an operator. If there is none, the term is a bare name, and the result is opExists.
func (p *termParser) parseOperator() operator {
	for _, token := range operatorTokens {
		if p.isAt(token.text) {
			p.offset += len(token.text)
			return token.op
		}
	}
	return opExists
}

// resolveName returns a term for the attribute with the given name. Errors use offset, which is the
// name's byte offset in the selector.
func (p *termParser) resolveName(name string, offset int) (t term, err error) {
	if name == "" {
		return t, p.errorAt(offset, "expected a name, as in env=prod,group!=web")
	}
	if strings.ContainsAny(name, "\"' \t\r\n") {
		return t, p.errorAt(offset, "%q is not a valid name, because it contains spaces or quotes; write a selector such as env=prod,group!=web",
			textutil.Excerpt(name))
	}

	if i := slices.Index(builtinFieldNames, name); i >= 0 {
		t.source = sourceID + attributeKind(i)
		return t, nil
	}
	if jobType, ok := strings.CutSuffix(name, "@"); ok && jobType != "" {
		t.source = sourceCapability
		t.lookupName = jobType
		return t, nil
	}

	group, rest, hasDot := strings.Cut(name, ".")
	switch {
	case hasDot && rest != "" && group == "labels":
		t.lookupName = rest
		return t, nil
	case hasDot && rest != "" && group == "gauges":
		t.source = sourceGauge
		t.lookupName = rest
		return t, nil
	case hasDot && textutil.ClosestMatch(group, []string{"labels", "gauges"}) != "":
		return t, p.errorAt(offset, "unknown prefix %q%s",
			textutil.Excerpt(group), textutil.DidYouMean(group, []string{"labels", "gauges"}))
	case slices.Contains([]string{"queues", "types", "groups", "names", "ids", "nodes"}, name):
		return t, p.errorAt(offset, "use the singular form of %q%s", name, textutil.DidYouMean(name, builtinFieldNames))
	}
	t.lookupName = name
	return t, nil
}

// parseOperands parses the values after an operator, which are separated by |.
func (p *termParser) parseOperands(t *term, name string) error {
	start := p.offset
	for {
		p.skipSpaces()
		value, err := p.parseValue()
		if err != nil {
			return err
		}
		t.operands = append(t.operands, value)

		// An empty value usually comes from an unset shell variable, as in "id=a1|", so it needs quotes. The
		// exception is the only value of an attribute that is not built in, as in "env=".
		isLast := !p.isAt("|")
		isBuiltin := t.source >= sourceID && t.source <= sourceType
		needsValue := isBuiltin || !isLast || len(t.operands) > 1
		if needsValue && value == (globValue{}) {
			return p.errorAt(p.offset, `expected a value; to match an empty value, write ""`)
		}
		if isLast {
			break
		}
		p.offset++
	}

	return p.checkComparison(t, name, start)
}

// checkComparison validates a term whose operands begin at the offset start. It also parses the numeric
// operand, and resolves a bare name such as cpu to a gauge.
func (p *termParser) checkComparison(t *term, name string, start int) error {
	var numberErr error
	t.numericOperand, numberErr = strconv.ParseFloat(t.operands[0].text, 64)
	isOrdering := t.op != opEqual && t.op != opNotEqual
	if isOrdering && slices.Contains(builtinGaugeNames, name) {
		t.source = sourceGauge
	}

	switch {
	case t.source == sourceGauge && (numberErr != nil || len(t.operands) > 1):
		operands := strings.TrimSpace(p.text[start:p.offset])
		return p.errorAt(start, "a gauge must be compared with a single number, not %q", textutil.Excerpt(operands))
	case isOrdering && (t.source == sourceQueue || t.source == sourceType):
		return p.errorAt(start, "%s supports only the operators = and !=", name)
	case isOrdering && (len(t.operands) > 1 || t.operands[0].text == ""):
		return p.errorAt(start, "%s must be compared with a single number or version", textutil.Excerpt(name))
	}
	return nil
}

// parseValue parses a quoted value, or an unquoted value that ends at a comma or |.
func (p *termParser) parseValue() (globValue, error) {
	if !p.isAt(`"`) && !p.isAt("'") {
		return globValue{text: p.readUntil(",|")}, nil
	}

	start, quote := p.offset, p.text[p.offset:p.offset+1]
	text, _, ok := strings.Cut(p.text[p.offset+1:], quote)
	if !ok {
		return globValue{}, p.errorAt(start, "the closing quotation mark is missing")
	}
	p.offset += len(text) + 2 // includes both quotation marks
	p.skipSpaces()
	return globValue{text: text, quoted: true}, nil
}

// errorAt returns an error at the given byte offset in the selector.
func (p *termParser) errorAt(offset int, format string, args ...any) error {
	return errorAt(1+utf8.RuneCountInString(p.text[:offset]), format, args...)
}

// errorAt returns an error at the given 1-based character position. Position zero refers to the
// whole selector.
func errorAt(position int, format string, args ...any) *expression.RequestFieldError {
	err := &expression.RequestFieldError{Detail: fmt.Sprintf(format, args...), Position: position}
	if position > 0 {
		err.Detail = fmt.Sprintf("is invalid: character %d: %s", position, err.Detail)
	}
	return err
}
