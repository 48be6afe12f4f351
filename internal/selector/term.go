package selector

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/expression"
	"github.com/orrery-io/orrery/internal/spelling"
)

// term is a part of the short form, such as env=prod.
type term struct {
	source source
	name   string // of a label, a gauge or a type
	op     operator
	// values are what = and != compare with, of which one must be equal.
	values []value
	// number is the value for a gauge; without one no gauge fits.
	number   float64
	isNumber bool
}

// source is what a term looks at.
type source uint8

const (
	aLabel source = iota
	aGauge
	// aMeasure is a label, or else a gauge.
	aMeasure
	theID
	theName
	theGroup
	theNode
	theVersion
	aQueue
	aType
	// aCapability is the version in which the agent handles a type.
	aCapability
)

// fields are the names that are no labels, in the order of their sources.
var fields = []string{"id", "name", "group", "node", "version", "queue", "type"}

type operator uint8

const (
	has operator = iota
	hasNot
	equal
	unequal
	less
	atMost
	greater
	atLeast
)

// signs are in the order in which they are looked for.
var signs = []struct {
	text string
	op   operator
}{{"!=", unequal}, {"==", equal}, {"=", equal}, {"<=", atMost}, {">=", atLeast}, {"<", less}, {">", greater}}

// value is text, in which * stands for any characters unless it was quoted.
type value struct {
	text   string
	quoted bool
}

// exact reports whether it stands for nothing but its text.
func (v value) exact() bool { return v.quoted || !strings.Contains(v.text, "*") }

func (v value) is(s string) bool {
	first, rest, star := strings.Cut(v.text, "*")
	if v.exact() {
		return s == v.text
	}
	s, ok := strings.CutPrefix(s, first)
	for ok && star {
		first, rest, star = strings.Cut(rest, "*")
		if !star {
			return strings.HasSuffix(s, first)
		}
		var i int
		if i = strings.Index(s, first); i < 0 {
			return false
		}
		s = s[i+len(first):]
	}
	return false
}

// cost returns the number of steps that fits needs at most.
func (t *term) cost(a Agent) int {
	const bytesPerStep = 32
	strs, size := 1, 0
	switch t.source {
	case aQueue:
		strs = len(a.Queues)
		for _, q := range a.Queues {
			size += len(q)
		}
	case aType:
		strs = len(a.Capabilities)
		for _, c := range a.Capabilities {
			size += len(c.Type)
		}
	case aCapability:
		strs += len(a.Capabilities) / 10
		fallthrough
	default:
		text, _ := t.textOf(a.Agent)
		size = len(text)
	}
	steps := 1
	for _, v := range t.values {
		if t.op >= less { // versions are compared part by part
			steps += (size + len(v.text)) / 4
		}
		steps += strs*(1+len(v.text)/bytesPerStep) + size/bytesPerStep
	}
	return max(steps, strs)
}

// fits reports whether an agent has what the term asks for.
func (t *term) fits(a Agent) bool {
	switch t.source {
	case aQueue:
		return t.any(slices.Values(a.Queues))
	case aType:
		return t.any(func(yield func(string) bool) {
			for _, c := range a.Capabilities {
				if !yield(c.Type) {
					return
				}
			}
		})
	case aGauge:
		g, ok := a.Gauges[t.name]
		return t.measures(g, ok)
	case aMeasure:
		if v, ok := a.Label(t.name); ok {
			return t.says(v, true)
		}
		g, ok := a.Gauges[t.name]
		return t.measures(g, ok)
	default:
		return t.says(t.textOf(a.Agent))
	}
}

// textOf returns what the agent has as text, if it has it.
func (t *term) textOf(a *job.Agent) (string, bool) {
	switch t.source {
	case theID:
		return a.ID, true
	case theName:
		return a.Name, true
	case theGroup:
		return a.Group, a.Group != ""
	case theNode:
		return a.Node, a.Node != ""
	case theVersion:
		return a.Version, a.Version != ""
	case aCapability:
		for _, c := range a.Capabilities {
			if c.Type == t.name {
				return c.Version, true
			}
		}
		return "", false
	default:
		return a.Label(t.name)
	}
}

// any compares with each of several texts.
func (t *term) any(texts func(yield func(string) bool)) bool {
	found := false
	for s := range texts {
		if slices.ContainsFunc(t.values, func(v value) bool { return v.is(s) }) {
			found = true
			break
		}
	}
	return found == (t.op == equal)
}

// says compares with a text, which may not be there.
func (t *term) says(s string, there bool) bool {
	switch t.op {
	case has, hasNot:
		return there == (t.op == has)
	case equal, unequal:
		return there && slices.ContainsFunc(t.values, func(v value) bool { return v.is(s) }) == (t.op == equal) ||
			!there && t.op == unequal
	default:
		return there && s != "" && t.ordered(CompareVersions(s, t.values[0].text))
	}
}

// measures compares with a gauge, which may not be there.
func (t *term) measures(g float64, there bool) bool {
	switch {
	case t.op == has, t.op == hasNot:
		return there == (t.op == has)
	case !there || !t.isNumber:
		return t.op == unequal
	case g < t.number:
		return t.ordered(-1)
	case g > t.number:
		return t.ordered(1)
	}
	return g == t.number && t.ordered(0) // not for NaN
}

// ordered reports whether the operator is content with an order: less than zero is less.
func (t *term) ordered(c int) bool {
	switch t.op {
	case equal:
		return c == 0
	case unequal:
		return c != 0
	case less:
		return c < 0
	case atMost:
		return c <= 0
	case greater:
		return c > 0
	case atLeast:
		return c >= 0
	default:
		return false
	}
}

// reader goes through the short form.
type reader struct {
	text string
	at   int // in bytes
}

// read reads the short form.
func (s *Selector) read() error {
	r := reader{text: s.text}
	for {
		t, err := r.term()
		if err != nil {
			return err
		}
		switch t.source {
		case aLabel:
			s.labels = append(s.labels, t.name)
		case aGauge, aMeasure:
			s.gauges = append(s.gauges, t.name)
		default:
		}
		s.terms = append(s.terms, t)
		if f, ok := t.fact(); ok {
			s.facts = append(s.facts, f)
		}
		if r.blanks(); r.at == len(r.text) {
			return nil
		}
		if r.text[r.at] != ',' {
			return r.fault(r.at, "expected a comma before %q", clip(r.text[r.at:]))
		}
		r.at++
	}
}

func (r *reader) blanks() {
	for r.at < len(r.text) && strings.IndexByte(" \t\r\n", r.text[r.at]) >= 0 {
		r.at++
	}
}

// until returns what comes before one of the characters in stops, without blanks at the end.
func (r *reader) until(stops string) string {
	n := strings.IndexAny(r.text[r.at:], stops)
	if n < 0 {
		n = len(r.text) - r.at
	}
	s := r.text[r.at : r.at+n]
	r.at += n
	return strings.TrimRight(s, " \t\r\n")
}

func (r *reader) term() (term, error) {
	r.blanks()
	start := r.at
	not := strings.HasPrefix(r.text[r.at:], "!")
	if not {
		r.at++
		r.blanks()
	}
	nameAt := r.at
	name := r.until("=!<>,")
	t, err := r.named(name, nameAt)
	if err != nil {
		return t, err
	}
	t.op = has
	for _, o := range signs {
		if strings.HasPrefix(r.text[r.at:], o.text) {
			r.at += len(o.text)
			t.op = o.op
			break
		}
	}
	switch {
	case t.op == has && r.at < len(r.text) && r.text[r.at] == '!':
		return t, r.fault(r.at, "expected != after %q", clip(name))
	case t.op == has && (t.source == aQueue || t.source == aType):
		return t, r.fault(start, "%s needs a value, as in %[1]s=mail", name)
	case t.op == has && not:
		t.op = hasNot
		return t, nil
	case t.op == has:
		return t, nil
	case not:
		return t, r.fault(start, "a term with a value has no ! in front; write %s!=…", clip(name))
	}
	return t, r.compared(&t, name)
}

// named finds what a name means.
func (r *reader) named(name string, at int) (t term, err error) {
	if name == "" {
		return t, r.fault(at, "expected a name; write it as in env=prod,group!=web")
	}
	if strings.ContainsAny(name, "\"' \t\r\n") {
		return t, r.fault(at, "%q is no name; write it as in env=prod,group!=web", clip(name))
	}
	if i := slices.Index(fields, name); i >= 0 {
		t.source = theID + source(i)
		return t, nil
	}
	if typ, ok := strings.CutSuffix(name, "@"); ok && typ != "" {
		t.source, t.name = aCapability, typ
		return t, nil
	}
	group, rest, dot := strings.Cut(name, ".")
	switch {
	case dot && rest != "" && group == "labels":
		t.name = rest
		return t, nil
	case dot && rest != "" && group == "gauges":
		t.source, t.name = aGauge, rest
		return t, nil
	case dot && spelling.Nearest(group, []string{"labels", "gauges"}) != "":
		return t, r.fault(at, "%q is neither labels nor gauges%s", clip(group), spelling.DidYouMean(group, []string{"labels", "gauges"}))
	case slices.Contains([]string{"queues", "types", "groups", "names", "ids", "nodes"}, name):
		return t, r.fault(at, "%q is a list%s", name, spelling.DidYouMean(name, fields))
	}
	t.name = name
	return t, nil
}

// compared reads what stands behind an operator.
func (r *reader) compared(t *term, name string) error {
	at := r.at
	for {
		r.blanks()
		v, err := r.value()
		if err != nil {
			return err
		}
		t.values = append(t.values, v)
		if r.at == len(r.text) || r.text[r.at] != '|' {
			break
		}
		r.at++
	}
	if n, err := strconv.ParseFloat(t.values[0].text, 64); err == nil && len(t.values) == 1 {
		t.number, t.isNumber = n, true
	}
	ordering := t.op != equal && t.op != unequal
	switch {
	case ordering && t.source == aLabel && !strings.HasPrefix(name, "labels."):
		t.source = aMeasure
	case t.source == aGauge && !t.isNumber:
		return r.fault(at, "a gauge is compared with one number, not with %q", clip(strings.TrimSpace(r.text[at:r.at])))
	case ordering && (t.source == aQueue || t.source == aType):
		return r.fault(at, "%s is compared with = and != only", name)
	}
	if ordering && (len(t.values) > 1 || t.values[0].text == "") {
		return r.fault(at, "%s is compared with one number or version", clip(name))
	}
	return nil
}

// value reads one value, in quotes or up to a comma or a bar.
func (r *reader) value() (value, error) {
	if r.at == len(r.text) || r.text[r.at] != '"' && r.text[r.at] != '\'' {
		return value{text: r.until(",|")}, nil
	}
	start, quote := r.at, r.text[r.at:r.at+1]
	text, _, ok := strings.Cut(r.text[r.at+1:], quote)
	if !ok {
		return value{}, r.fault(start, "the quotation mark has no second one")
	}
	r.at += len(text) + 2
	r.blanks()
	return value{text: text, quoted: true}, nil
}

// fault names a place, given in bytes.
func (r *reader) fault(at int, format string, args ...any) error {
	return fault(1+utf8.RuneCountInString(r.text[:at]), format, args...)
}

// fault says what is wrong at a character, counted from 1; zero is the whole.
func fault(at int, format string, args ...any) *expression.FieldError {
	f := &expression.FieldError{Detail: fmt.Sprintf(format, args...), Position: at}
	if at > 0 {
		f.Detail = fmt.Sprintf("can't be read: character %d: %s", at, f.Detail)
	}
	return f
}

// clip shortens what a user sent so that it can stand in a message.
func clip(s string) string {
	const longest = 40
	if len(s) <= longest {
		return s
	}
	return strings.ToValidUTF8(s[:longest], "") + "…"
}
