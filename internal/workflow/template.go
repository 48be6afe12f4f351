package workflow

import (
	"bytes"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/text/yamldoc"
)

// template is a JSON value that may contain expressions. Its constant parts are encoded once, at
// parse time.
type template struct {
	parts []templatePart
}

// templatePart is a piece of literal JSON, optionally followed by an expression.
type templatePart struct {
	literalJSON []byte
	// expr is the expression that follows literalJSON. It can be nil only in the template's last
	// part.
	//
	// interpolated is true if the expression's result is inserted into a string.
	expr         *expression
	interpolated bool
}

// constantValue returns the template's value. The second result is false if the template contains
// expressions and so has no constant value.
func (t *template) constantValue() (job.JSON, bool) {
	if t == nil {
		return nil, true
	}
	if len(t.parts) == 1 && t.parts[0].expr == nil {
		return t.parts[0].literalJSON, true
	}
	return nil, false
}

// render evaluates the template's expressions and returns the resulting JSON, which is limited to
// the size of a job's payload. A nil template has no value.
func (t *template) render(sc *evalScope) (job.JSON, *evalError) {
	return t.renderUpTo(sc, job.MaxPayloadBytes)
}

// renderLarge is like render, but allows a result of up to job.MaxStepOutputBytes. Use it for an
// output or a loop's item list.
func (t *template) renderLarge(sc *evalScope) (job.JSON, *evalError) {
	return t.renderUpTo(sc, job.MaxStepOutputBytes)
}

func (t *template) renderUpTo(sc *evalScope, maxBytes int) (job.JSON, *evalError) {
	if raw, ok := t.constantValue(); ok {
		return raw, nil
	}

	sc = sc.withBudget(maxExpressionCost)
	if sc.step != nil && sc.step.runsOnLeader() {
		sc.mayRaiseLimit = false // RenderAction must be able to repeat the evaluation
	}

	var rendered []byte
	for _, part := range t.parts {
		rendered = append(rendered, part.literalJSON...)
		if part.expr == nil {
			continue
		}

		value, evalErr := part.expr.evalJSON(sc)
		if evalErr == nil && part.expr.inCommand {
			evalErr = part.expr.checkCommandValue(value)
		}
		if evalErr != nil {
			return nil, evalErr
		}

		// Escaping copies the value, so skip it for one that is clearly too large, and fails the next check.
		if part.interpolated && len(rendered)+len(value) <= maxBytes {
			value, evalErr = part.stringContents(value)
			if evalErr != nil {
				return nil, evalErr
			}
		}

		if len(rendered)+len(value) > maxBytes {
			return nil, evalErrorf("%s: inserting this expression's result makes the value larger than %d MiB",
				part.expr.shortText(), maxBytes>>20)
		}
		if !sc.expressionBudget.Spend((len(part.literalJSON) + len(value)) / copiedBytesPerCostUnit) {
			return nil, part.expr.overBudgetError(sc)
		}
		rendered = append(rendered, value...)
	}
	return rendered, nil
}

// stringContents formats the expression's result v for insertion into a JSON string. The returned
// bytes are escaped and have no surrounding quotes.
func (p *templatePart) stringContents(v job.JSON) (job.JSON, *evalError) {
	switch jsonscan.Kind(v) {
	case '"': // the contents of a JSON string are already escaped
		v = bytes.TrimSpace(v)
	case 'n':
		return nil, evalErrorf("%s is null and cannot be inserted into a string", p.expr.shortText())
	case '{', '[':
		v = appendQuoted(nil, string(v))
	default:
		return v, nil
	}
	return v[1 : len(v)-1], nil
}

// renderText renders the template and returns the result as text. If the result is a JSON string,
// renderText decodes it. Any other result is returned as JSON.
func (t *template) renderText(sc *evalScope) (string, *evalError) {
	raw, evalErr := t.render(sc)
	if evalErr != nil {
		return "", evalErr
	}
	if s, ok := decodeJSONString(raw); ok {
		return s, nil
	}
	return string(raw), nil
}

// renderName is like renderText, but returns an error if an expression makes the result blank or
// null. The error refers to the result as what.
func (t *template) renderName(sc *evalScope, what string) (string, *evalError) {
	text, evalErr := t.renderText(sc)
	if _, constant := t.constantValue(); evalErr == nil && !constant && isEmptyText(text) {
		return "", emptyValueError(what)
	}
	return text, evalErr
}

// isEmptyText reports whether a result of renderText is blank or a JSON null.
func isEmptyText(text string) bool { return strings.TrimSpace(text) == "" || text == "null" }

func emptyValueError(what string) *evalError {
	return evalErrorf("%s is empty or null; correct the value, or give the expression a fallback value", what)
}

// readTemplate parses a YAML value that may contain expressions.
func (p *parser) readTemplate(n *yaml.Node, at exprContext, path string) *template {
	b := templateBuilder{parser: p, context: at}
	b.appendValue(n, path)
	b.flush()
	return &template{parts: b.parts}
}

// templateBuilder builds a template from a YAML value.
type templateBuilder struct {
	parser      *parser
	context     exprContext
	parts       []templatePart
	pendingJSON []byte
}

func (b *templateBuilder) flush() {
	if len(b.pendingJSON) > 0 || len(b.parts) == 0 {
		b.parts = append(b.parts, templatePart{literalJSON: b.pendingJSON})
		b.pendingJSON = nil
	}
}

func (b *templateBuilder) appendExpression(e *expression, interpolated bool) {
	b.parts = append(b.parts, templatePart{literalJSON: b.pendingJSON, expr: e, interpolated: interpolated})
	b.pendingJSON = nil
}

func (b *templateBuilder) appendValue(n *yaml.Node, path string) {
	b.parser.spendOrAbort(5 + (len(path)+len(n.Value))/4)
	switch n.Kind {
	case yaml.MappingNode:
		b.pendingJSON = append(b.pendingJSON, '{')
		for i := 0; i+1 < len(n.Content); i += 2 {
			key := n.Content[i]
			fieldPath := joinPath(path, key.Value)
			if strings.Contains(key.Value, "${{") {
				b.parser.errorf(key, fieldPath, "an object key cannot contain an expression; compute the whole object instead, as in ${{ {name: value} }}")
			}
			if i > 0 {
				b.pendingJSON = append(b.pendingJSON, ',')
			}
			b.pendingJSON = append(appendQuoted(b.pendingJSON, key.Value), ':')
			b.appendValue(n.Content[i+1], fieldPath)
		}
		b.pendingJSON = append(b.pendingJSON, '}')
	case yaml.SequenceNode:
		b.pendingJSON = append(b.pendingJSON, '[')
		for i, element := range n.Content {
			if i > 0 {
				b.pendingJSON = append(b.pendingJSON, ',')
			}
			b.appendValue(element, indexPath(path, i))
		}
		b.pendingJSON = append(b.pendingJSON, ']')
	default:
		b.appendScalar(n, path)
	}
}

func (b *templateBuilder) appendScalar(n *yaml.Node, path string) {
	if n.Tag != "!!str" {
		b.pendingJSON = yamldoc.AppendJSON(b.pendingJSON, n)
		return
	}
	if !strings.Contains(n.Value, "${{") {
		b.pendingJSON = appendQuoted(b.pendingJSON, n.Value)
		return
	}

	pieces := b.parser.splitAtExpressions(n, path)
	// A string that is exactly one expression takes the type of the result. Otherwise the results become text.
	if len(pieces) == 1 && pieces[0].isExpression {
		if e := b.parser.readExpression(n, pieces[0], b.context, path, nil, ""); e != nil {
			b.appendExpression(e, false)
		}
		return
	}

	b.pendingJSON = append(b.pendingJSON, '"')
	for _, piece := range pieces {
		if !piece.isExpression {
			quoted := appendQuoted(nil, piece.text)
			b.pendingJSON = append(b.pendingJSON, quoted[1:len(quoted)-1]...)
		} else if e := b.parser.readExpression(n, piece, b.context, path, nil, ""); e != nil {
			b.appendExpression(e, true)
		}
	}
	b.pendingJSON = append(b.pendingJSON, '"')
}

// textPiece is literal text or, if isExpression is set, an expression without its delimiters.
type textPiece struct {
	text         string
	isExpression bool
	offset       int // byte offset of the expression in the scalar
}

// splitAtExpressions splits a scalar into literal text and expressions. The escape $${{ produces a
// literal ${{.
func (p *parser) splitAtExpressions(n *yaml.Node, path string) (pieces []textPiece) {
	text, from := n.Value, 0
	var plain strings.Builder
	for {
		i := strings.Index(text[from:], "${{")
		if i < 0 {
			break
		}
		i += from
		isEscaped := i > from && text[i-1] == '$'
		if isEscaped {
			plain.WriteString(text[from:i-1] + "${{")
			from = i + 3
			continue
		}

		plain.WriteString(text[from:i])
		if plain.Len() > 0 {
			pieces = append(pieces, textPiece{text: plain.String()})
			plain.Reset()
		}

		end := findClosingBraces(text, i+3)
		if end < 0 {
			line, column := p.lineAndColumnOf(n, text[i:], i)
			p.addProblem(line, column, path, "the expression is not closed; add }} at its end")
			return pieces
		}
		pieces = append(pieces, textPiece{text: text[i+3 : end], isExpression: true, offset: i + 3})
		from = end + 2
	}

	plain.WriteString(text[from:])
	if plain.Len() > 0 || len(pieces) == 0 {
		pieces = append(pieces, textPiece{text: plain.String()})
	}
	return pieces
}

// findClosingBraces returns the offset of the }} that closes an expression, or -1. It ignores
// braces in string and object literals.
func findClosingBraces(text string, i int) int {
	depth := 0
	var quote byte // the quote that opened the current string literal, or zero
	for ; i < len(text); i++ {
		c := text[i]
		switch {
		case quote != 0 && c == '\\':
			i++
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case c == '"' || c == '\'':
			quote = c
		case c == '{':
			depth++
		case c == '}' && depth > 0:
			depth--
		case c == '}' && i+1 < len(text) && text[i+1] == '}':
			return i
		}
	}
	return -1
}

// readExpression queues an expression for compilation. The expression's result must have the given
// CEL type, or any type if nil is passed. The last argument is the field name to use in errors.
func (p *parser) readExpression(
	n *yaml.Node, piece textPiece, site exprContext, path string, want *cel.Type, fieldLabel string,
) *expression {
	p.spendOrAbort(20 + len(piece.text)/4)
	if strings.TrimSpace(piece.text) == "" {
		line, column := p.lineAndColumnOf(n, piece.text, piece.offset)
		p.addProblem(line, column, path, "the expression is empty")
		return nil
	}

	e := &expression{text: piece.text, ordinal: len(p.pendingExpressions), inCommand: site.inCommand}
	p.pendingExpressions = append(p.pendingExpressions, &pendingExpression{
		expression:     e,
		context:        site,
		node:           n,
		offsetInScalar: piece.offset,
		sourcePath:     path,
		wantType:       want,
		fieldLabel:     fieldLabel,
	})
	return e
}

// readRequiredExpression parses a field, such as "if", whose whole value must be a single
// expression. Whitespace around it, such as the final newline of a YAML block, is ignored.
func (p *parser) readRequiredExpression(n *yaml.Node, site exprContext, path, fieldLabel string, want *cel.Type) *expression {
	if n.Kind != yaml.ScalarNode {
		p.errorf(n, path, "%q must be an expression, such as \"${{ input.ready }}\"", fieldLabel)
		return nil
	}
	if strings.Contains(n.Value, "${{") {
		pieces := slices.DeleteFunc(p.splitAtExpressions(n, path), func(piece textPiece) bool {
			return !piece.isExpression && strings.TrimSpace(piece.text) == ""
		})
		if len(pieces) == 1 && pieces[0].isExpression {
			return p.readExpression(n, pieces[0], site, path, want, fieldLabel)
		}
		p.errorf(n, path, "%q must be a single ${{ }} expression, with no text before or after it", fieldLabel)
		return nil
	}

	// The value has no ${{ }}, so treat all of it as an expression. The delimiters are optional
	// because this field is always an expression.
	return p.readExpression(n, textPiece{text: n.Value, isExpression: true}, site, path, want, fieldLabel)
}

// constantText returns the template's value if it is a constant string, and otherwise "".
func (t *template) constantText() string {
	raw, _ := t.constantValue()
	text, _ := decodeJSONString(raw)
	return text
}
