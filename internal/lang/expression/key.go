package expression

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"cel.dev/cel-go/common/types"

	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/lang/textcache"
)

// KeyVars holds the job fields that a key expression can reference.
type KeyVars struct {
	Type, Queue string
	Priority    int
	// Payload is valid JSON or empty.
	Payload  []byte
	Tags     []string
	Metadata map[string]string
	// cachedValues maps variable names to their values. It is nil until the first lookup.
	cachedValues map[string]any
}

// maxKeySteps limits the work of evaluating one key.
const maxKeySteps = 5000

// EstimateCompiledBytes estimates how many bytes of heap an expression uses once it is compiled.
// The estimate assumes that the expression contains no regular expressions.
func EstimateCompiledBytes(text string) int { return 2<<10 + 256*len(text) }

// KeyCache compiles, caches and evaluates key expressions. The zero value is ready for use, and is
// safe for concurrent use.
type KeyCache struct {
	// MaxBytes limits the estimated size of the cache. The default is 16 MiB. The newest expression
	// stays cached even if it alone exceeds the limit. Set MaxBytes before the cache is first used.
	MaxBytes int

	programs textcache.Cache[*cachedProgram]
}

// cachedProgram holds a compiled expression or its compilation error.
type cachedProgram struct {
	compileOnce sync.Once
	compiled    *Program
	compileErr  *RequestFieldError
}

// keyEnv returns the environment that all key expressions share.
var keyEnv = sync.OnceValues(func() (*Env, error) {
	return NewEnv(Language{
		// CEL reserves the name "type", so the variable is declared as "job.type". Listing it
		// here lets expressions still refer to it as "type".
		Abbreviations: []string{"job.type"},
		Variables: map[string]*types.Type{
			"job.type": types.StringType,
			"queue":    types.StringType,
			"priority": types.IntType,
			"payload":  types.DynType,
			"tags":     types.NewListType(types.StringType),
			"metadata": types.NewMapType(types.StringType, types.StringType),
		},
	})
})

// Check returns an error if the expression does not compile. An expression that compiles can still
// fail when it is evaluated for a particular job.
func (c *KeyCache) Check(text string) *RequestFieldError {
	return c.lookupOrCompile(text, nil).compileErr
}

// Eval evaluates an expression for a job and returns the key. The payload of v is decoded once and
// reused in later calls with the same v.
//
// All work, including any compilation, is charged to the budget b, which may be nil. If b.Err()
// returns an error afterward, ignore the result.
func (c *KeyCache) Eval(text string, v *KeyVars, b *budget.Budget) (string, *RequestFieldError) {
	program := c.lookupOrCompile(text, b)
	if program.compileErr != nil {
		return "", program.compileErr
	}
	result, err := program.compiled.Eval(b.Child(maxKeySteps), v.lookup)
	if err != nil {
		return "", evaluationError(text, err)
	}

	key, ok := result.(types.String)
	if !ok {
		return "", notStringError(result.Type().TypeName())
	}
	return string(key), nil
}

func notStringError(typeName string) *RequestFieldError {
	detail := fmt.Sprintf("must return a string, not a value of type %s; use string(x) to convert a number", typeName)
	return &RequestFieldError{Detail: detail}
}

// lookupOrCompile returns the cached program for text. If several callers need a new expression at once, only
// one compiles it and is charged for that work, and the others wait for it.
func (c *KeyCache) lookupOrCompile(text string, b *budget.Budget) *cachedProgram {
	p, ok := c.programs.Get(text)
	if !ok {
		p = c.programs.Add(text, new(cachedProgram), EstimateCompiledBytes(text), textcache.Limits{MaxBytes: c.MaxBytes})
	}

	p.compileOnce.Do(func() {
		// Compile with an unlimited budget and charge b afterward. The result is cached for other
		// callers, so it must not depend on how much of this caller's budget remains.
		work := budget.Unlimited()
		p.compile(text, work)
		b.Spend(work.Used())
	})
	return p
}

func (p *cachedProgram) compile(text string, b *budget.Budget) {
	env, err := keyEnv()
	if err != nil {
		p.compileErr = &RequestFieldError{Detail: "cannot be compiled: " + err.Error()} // only a programming error can cause this
		return
	}

	tree, invalid := env.Parse(text, b)
	if invalid == nil {
		invalid = env.TypeCheck(tree)
	}
	if invalid != nil {
		p.compileErr = invalid.FieldError(text, "is invalid")
		return
	}

	// Reject an expression that is known not to return a string. Skip this check if the expression
	// reads the payload, because the type checker can only guess the types of payload fields. Eval
	// checks the actual result instead.
	resultType := tree.Type()
	mayBeString := resultType.IsExactType(types.StringType) || resultType.IsExactType(types.DynType)
	if !mayBeString && !strings.Contains(text, "payload") {
		p.compileErr = notStringError(resultType.String())
		return
	}

	p.compiled, invalid = env.BuildProgram(tree)
	if invalid != nil {
		p.compileErr = invalid.FieldError(text, "cannot be compiled")
	}
}

// evaluationError converts an error of Program.Eval. Any error other than an *Error comes from the budget.
func evaluationError(text string, err error) *RequestFieldError {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		e = &Error{Message: fmt.Sprintf("the expression exceeds the limit of %d work units; use fewer loops or smaller values",
			maxKeySteps)}
	}
	if strings.Contains(e.Message, "no such overload") {
		e.Message = "the operands have incompatible types; use string(x) to convert a number to a string"
	}
	return e.FieldError(text, "cannot be evaluated")
}

// lookup implements VariableResolver. It does not charge the budget for decoding the payload. That
// is safe because decoding happens only once per job and takes linear time.
func (v *KeyVars) lookup(name string) (any, bool) {
	if v.cachedValues == nil {
		v.cachedValues = map[string]any{
			"job.type": v.Type,
			"queue":    v.Queue,
			"priority": v.Priority,
			"payload":  DecodeJSON(v.Payload),
			"tags":     v.Tags,
			"metadata": v.Metadata,
		}
	}
	value, ok := v.cachedValues[name]
	return value, ok
}
