package schema

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// These constants limit the complexity of a schema. The limits are checked before compilation,
// because the compiler cannot be interrupted once it starts. Compilation time grows quadratically
// with the number of subschemas.
const (
	maxSubschemas  = 2000
	maxDepth       = 64
	maxCompileCost = 3_000_000
)

// complexity accumulates measurements of a schema document, such as its depth and the cost of
// compiling it.
type complexity struct {
	// subschemaCount counts the objects and booleans in the document, because each of them could be
	// a subschema. refCount counts the references, such as $ref.
	subschemaCount, refCount    int
	deepestNesting, compileCost int
	// irregularRefCount counts the references that do not match simpleRefPattern.
	irregularRefCount int
	// metaschemaCost is the cost of validating the document against the metaschema once.
	metaschemaCost int
}

// simpleRefPattern matches the $ref values that are cheap to compile. Such a reference points to
// one of the following:
//   - An anchor.
//   - A top-level definition.
//   - A location that holds a subschema in every JSON Schema draft.
//
// Other references are expensive, because the compiler validates each target against the metaschema
// separately. It repeats that work even for parts of the target that it has already validated.
var simpleRefPattern = regexp.MustCompile(`^[^#]*(#([^/%]*|/\$defs/[^/%]*|(/items|/additionalProperties|/(properties|definitions|allOf|anyOf|oneOf)/[^/%]*)+))?$`)

// These keywords hold an array or an object of subschemas.
var (
	subschemaArrayKeywords  = []string{"allOf", "anyOf", "oneOf", "prefixItems", "items"}
	subschemaObjectKeywords = []string{"properties", "patternProperties", "dependentSchemas", "dependencies", "$defs", "definitions"}
)

// HoldsNamedSubschemas reports whether the value of a keyword maps names to subschemas.
func HoldsNamedSubschemas(keyword string) bool {
	return slices.Contains(subschemaObjectKeywords, keyword)
}

func isSchema(v any) bool {
	switch v.(type) {
	case bool, map[string]any:
		return true
	}
	return false
}

// compileCost returns the work units needed to compile a schema document, or an error if the
// document exceeds a limit.
func compileCost(doc any) (int, *FieldError) {
	var c complexity
	c.measure(doc, "", 0, 0)

	// The compiler searches its list of subschemas for each subschema and each reference.
	lookupCost := c.subschemaCount * (c.subschemaCount/8 + c.refCount)
	// Each irregular reference has its target validated again. A value lies within at most one target per level.
	revalidationCost := c.metaschemaCost * min(c.irregularRefCount, c.deepestNesting)
	steps := 500 + c.compileCost + lookupCost + revalidationCost

	switch {
	case c.deepestNesting > maxDepth:
		return 0, &FieldError{"", fmt.Sprintf("is nested more than %d levels deep", maxDepth)}
	case c.subschemaCount > maxSubschemas:
		return 0, &FieldError{"", fmt.Sprintf("has %d objects and booleans; the limit is %d", c.subschemaCount, maxSubschemas)}
	case steps > maxCompileCost:
		return 0, &FieldError{"", "is too complex; use fewer or shallower subschemas, or shorter enums"}
	}
	return steps, nil
}

// measure adds the cost of the JSON value v and its descendants to the totals.
//
// key is the name of the field that contains v. locationBytes is the length of v's location, which
// consists of a base URL and a JSON pointer. The constants are estimates of the library's work, in work units.
func (c *complexity) measure(v any, key string, depth, locationBytes int) {
	c.deepestNesting = max(c.deepestNesting, depth)
	if depth > maxDepth {
		return
	}

	c.compileCost += 20 + 2*depth + locationBytes/8
	c.metaschemaCost += 20

	// A subschema costs more if it is deeply nested or has a long JSON pointer. The library
	// rebuilds that pointer many times, one segment at a time, while it compiles and validates the
	// schema.
	subschemaCost := 250 + (4+depth)*(10+locationBytes/8)
	switch v := v.(type) {
	case bool:
		c.subschemaCount++
		c.compileCost += subschemaCost
		c.metaschemaCost += 100
	case string:
		c.compileCost += len(v) / 4
		c.metaschemaCost += len(v) / 4
		if key == "$ref" || key == "$dynamicRef" || key == "$recursiveRef" {
			c.refCount++
			c.compileCost += 50 + len(v)
			if !simpleRefPattern.MatchString(v) {
				c.irregularRefCount++
			}
		}
	case json.Number:
		c.compileCost += numberCost(v)
		c.metaschemaCost += numberCost(v)
	case map[string]any:
		c.subschemaCount++
		c.compileCost += subschemaCost
		c.metaschemaCost += 100

		// Count the length of an "$id" or "id" value toward the length of this location. These
		// keywords set the base URL, and the compiler copies that URL each time it resolves a
		// nested ID or reference.
		for _, keyword := range []string{"$id", "id"} {
			if id, ok := v[keyword].(string); ok {
				locationBytes += len(id)
			}
		}

		for name, child := range v {
			c.measure(child, name, depth+1, locationBytes+1+len(name))
			if !isSchema(child) && slices.Contains(subschemaObjectKeywords, key) {
				// The child is an invalid subschema, which the library reports once per metaschema vocabulary.
				c.compileCost += subschemaCost
			}
		}
	case []any:
		costBefore, containers := c.compileCost, 0
		for _, child := range v {
			c.measure(child, "", depth+1, locationBytes+4) // allows for "/" and an index
			if !isSchema(child) && slices.Contains(subschemaArrayKeywords, key) {
				c.compileCost += subschemaCost
			}
			switch child.(type) {
			case []any, map[string]any:
				containers++
			}
		}

		// Charge for comparing the array's items pairwise. The metaschema requires most arrays to
		// have unique items, and the library checks uniqueness with hashes. The hashes of arrays
		// and objects collide easily, so the library may have to compare each such item with every
		// other item.
		allowsDuplicates := slices.Contains(subschemaArrayKeywords, key) || key == "examples" || key == "default"
		if c.compileCost <= maxCompileCost && !allowsDuplicates {
			comparisons := containers * (c.compileCost - costBefore) / 2
			c.compileCost += comparisons
			c.metaschemaCost += comparisons
		}
	}
}

// numberCost is the cost of exact arithmetic with a number.
func numberCost(n json.Number) int {
	digits := len(n)
	if i := strings.IndexAny(string(n), "eE"); i >= 0 {
		exponent, _ := strconv.Atoi(string(n[i+1:])) // decodeJSONWithNumberLimits has limited the exponent
		digits += max(exponent, -exponent)
	}
	return 8 + digits/2
}

// hasRefCycle reports whether validation could follow references in a circle without moving to a
// different JSON value. An example is {"$ref": "#"}. The JSON Schema specification leaves the
// behavior of such a cycle undefined.
//
// Ordinary recursion, such as {"items": {"$ref": "#"}}, is not a cycle, because each round descends
// into an item or property of the value.
func hasRefCycle(schemas []*jsonschema.Schema) bool {
	const visiting, done = 1, 2
	state := make(map[*jsonschema.Schema]int)
	var visit func(x *jsonschema.Schema) bool
	visit = func(x *jsonschema.Schema) bool {
		if x == nil || state[x] != 0 {
			return state[x] == visiting
		}
		state[x] = visiting

		next := slices.Concat([]*jsonschema.Schema{x.Ref, x.Not, x.If, x.Then, x.Else}, x.AllOf, x.AnyOf, x.OneOf)
		next = slices.AppendSeq(next, maps.Values(x.DependentSchemas))
		for _, dependency := range x.Dependencies {
			if subschema, ok := dependency.(*jsonschema.Schema); ok {
				next = append(next, subschema)
			}
		}

		cycle := slices.ContainsFunc(next, visit)
		state[x] = done
		return cycle
	}
	return slices.ContainsFunc(schemas, visit)
}
