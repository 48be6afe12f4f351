package schema

import (
	"encoding/json"
	"errors"
	"math/big"
	"reflect"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// The validator has no limit of its own. But it asks each part of a schema whether a value
// has its format, before it looks at anything that takes long: there the steps are counted.
// What it would look at before that (const and enum) is looked at there, too.

// part is a part of a schema as far as it is counted.
type part struct {
	owner  *Schema
	format *jsonschema.Format
	// each is what every value costs: the other parts that are asked about the same value.
	each int
	// text is what each byte of a text costs, in 1/16; names the same for names of fields.
	text, names int
	unique      bool
	// words and others are the values that there may be; nil for all.
	words  map[string]bool
	others []any
	chosen bool
	// properties are the names that keys must not resemble; see caseVariant.
	properties propertyNames
}

// count has the steps counted of a schema and of all that it refers to; false means that it
// can't be.
func (s *Schema) count(root *jsonschema.Schema) bool {
	seen := map[*jsonschema.Schema]bool{root: true}
	for open := []*jsonschema.Schema{root}; len(open) > 0; {
		x := open[len(open)-1]
		open = open[:len(open)-1]
		if x.DynamicRef != nil || x.RecursiveRef != nil {
			return false
		}
		for _, below := range parts(reflect.ValueOf(x).Elem()) {
			if !seen[below] {
				seen[below] = true
				open = append(open, below)
			}
		}
		if x.Bool == nil {
			s.countIn(x)
		}
	}
	return true
}

func (s *Schema) countIn(x *jsonschema.Schema) {
	p := &part{
		owner: s, format: x.Format, unique: x.UniqueItems,
		each: 1 + len(x.AllOf) + len(x.AnyOf) + len(x.OneOf) + len(x.DependentSchemas) + len(x.Dependencies),
	}
	p.properties = propertyNamesOf(x)
	if re, ok := x.Pattern.(*pattern); ok {
		p.text = re.steps
	}
	for re := range x.PatternProperties {
		if re, ok := re.(*pattern); ok {
			p.names += re.steps
		}
	}
	var values []any
	if x.Enum != nil {
		p.chosen, values = true, x.Enum.Values
	}
	if x.Const != nil {
		p.chosen, values = true, []any{*x.Const}
	}
	x.Enum, x.Const = nil, nil
	p.words = map[string]bool{}
	for _, v := range values {
		if text, ok := v.(string); ok {
			p.words[text] = true
		} else {
			p.others = append(p.others, v)
		}
	}
	x.Format = &jsonschema.Format{Name: "value", Validate: p.check}
}

// parts are the schemas that the fields of a schema hold.
func parts(v reflect.Value) (list []*jsonschema.Schema) {
	if v.Type() == reflect.TypeFor[*jsonschema.Schema]() {
		if x, _ := reflect.TypeAssert[*jsonschema.Schema](v); x != nil {
			list = append(list, x)
		}
		return list
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				list = append(list, parts(v.Field(i))...)
			}
		}
	case reflect.Interface:
		if !v.IsNil() {
			list = parts(v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			list = append(list, parts(v.Index(i))...)
		}
	case reflect.Map:
		for _, key := range v.MapKeys() {
			list = append(list, parts(v.MapIndex(key))...)
		}
	default: // other pointers lead to values, not to schemas
	}
	return list
}

func (s *Schema) spend(steps int) {
	if s.left -= steps; s.left < 0 {
		panic(tired{})
	}
}

// check implements jsonschema.Format.
func (p *part) check(v any) error {
	p.owner.spend(p.each + p.cost(v))
	// This is not returned as an error, because "not" and "if" would turn it into a success.
	p.owner.caseVariant = max(p.owner.caseVariant, p.properties.caseVariant(v))
	if p.chosen && !p.among(v) {
		return errNotAmong{p}
	}
	if p.format != nil {
		if err := p.format.Validate(v); err != nil {
			return errFormat{p.format.Name}
		}
	}
	return nil
}

func (p *part) cost(v any) int {
	switch v := v.(type) {
	case string:
		return len(v)/64 + len(v)*p.text/16
	case []any:
		if p.unique {
			return 10 * size(v)
		}
		return len(v)
	case map[string]any:
		n := len(v)
		if p.names > 0 {
			for key := range v {
				n += len(key) * p.names / 16
			}
		}
		return n
	}
	return 0
}

// size is how many values there are in a value.
func size(v any) int {
	n := 1
	switch v := v.(type) {
	case []any:
		for _, x := range v {
			n += size(x)
		}
	case map[string]any:
		for _, x := range v {
			n += size(x)
		}
	}
	return n
}

// among reports whether a value is one of those that there may be.
func (p *part) among(v any) bool {
	if text, ok := v.(string); ok {
		return p.words[text]
	}
	for _, x := range p.others {
		if p.equal(v, x) {
			return true
		}
	}
	return false
}

// equal compares two values; numbers by what they are, not by how they are written.
func (p *part) equal(a, b any) bool {
	p.owner.spend(2)
	switch a := a.(type) {
	case json.Number:
		b, ok := b.(json.Number)
		return ok && (a == b || sameNumber(string(a), string(b)))
	case []any:
		b, ok := b.([]any)
		if !ok || len(a) != len(b) {
			return false
		}
		for i := range a {
			if !p.equal(a[i], b[i]) {
				return false
			}
		}
		return true
	case map[string]any:
		b, ok := b.(map[string]any)
		if !ok || len(a) != len(b) {
			return false
		}
		for key, x := range a {
			if y, ok := b[key]; !ok || !p.equal(x, y) {
				return false
			}
		}
		return true
	default: // a text, true, false or null
		return a == b
	}
}

func sameNumber(a, b string) bool {
	x, ok1 := new(big.Rat).SetString(a)
	y, ok2 := new(big.Rat).SetString(b)
	return ok1 && ok2 && x.Cmp(y) == 0
}

// errNotAmong is a value that is none of those that there may be, errFormat one that has not
// the format that it must have.
type (
	errNotAmong struct{ part *part }
	errFormat   struct{ name string }
)

var errUnfit = errors.New("unfit") // only faultsOf looks at these errors

func (errNotAmong) Error() string { return errUnfit.Error() }
func (errFormat) Error() string   { return errUnfit.Error() }
