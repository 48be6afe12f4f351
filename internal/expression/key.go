package expression

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync"

	"cel.dev/cel-go/common/types"

	"github.com/orrery-io/orrery/internal/budget"
)

// KeyVars is what an expression may name.
type KeyVars struct {
	Type, Queue string
	Priority    int
	// Payload is valid JSON, or nothing.
	Payload  []byte
	Tags     []string
	Metadata map[string]string
	// values are all of them once the first expression has asked.
	values map[string]any
}

const (
	// defaultCacheBytes is the default of Cache.MaxBytes.
	defaultCacheBytes = 16 << 20
	// maxKeySteps limits the evaluation of one key.
	maxKeySteps = 5000
)

// CompiledBytes estimates the heap bytes of an expression without patterns once it is compiled.
func CompiledBytes(text string) int { return 2<<10 + 256*len(text) }

// KeyCache has expressions as they are compiled. The zero value is ready for use, by several
// goroutines.
type KeyCache struct {
	// MaxBytes limits the estimated size of the cache, 16 MiB by default. The newest expression stays
	// even if it is larger. Set it before the first use.
	MaxBytes int

	mu    sync.Mutex
	ready map[string]*program
	bytes int
}

// program is an expression that is compiled, or what is wrong with it.
type program struct {
	once  sync.Once
	run   *Program
	fault *FieldError
}

// environment knows the variables. There is one for all expressions.
var environment = sync.OnceValues(func() (*Env, error) {
	return NewEnv(Language{
		// CEL reserves the name type, so the variable is declared with a prefix.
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

// Check returns what is wrong with an expression, as far as that can be told without a job.
func (c *KeyCache) Check(text string) *FieldError { return c.of(text, nil).fault }

// Eval returns the text that an expression gives for a job. It reads the payload of v once for
// all expressions. It spends the work, including any compilation, from b, which may be nil. The
// result is meaningless if b.Err() is not nil afterwards.
func (c *KeyCache) Eval(text string, v *KeyVars, b *budget.Budget) (string, *FieldError) {
	p := c.of(text, b)
	if p.fault != nil {
		return "", p.fault
	}
	out, err := p.run.Eval(b.Sub(maxKeySteps), v.lookup)
	if err != nil {
		return "", evaluationFault(text, err)
	}
	s, ok := out.(types.String)
	if !ok {
		return "", &FieldError{Detail: fmt.Sprintf("gives a value of type %s, and must give text; string(x) makes text of a number", out.Type().TypeName())}
	}
	return string(s), nil
}

func (c *KeyCache) of(text string, b *budget.Budget) *program {
	c.mu.Lock()
	p := c.ready[text]
	if p == nil {
		if c.bytes += CompiledBytes(text); c.bytes > cmp.Or(c.MaxBytes, defaultCacheBytes) || c.ready == nil {
			c.ready, c.bytes = make(map[string]*program), CompiledBytes(text)
		}
		p = new(program)
		c.ready[text] = p
	}
	c.mu.Unlock()
	p.once.Do(func() {
		// The result is cached, so it must not depend on b's remaining steps.
		work := budget.Unlimited()
		p.compile(text, work)
		b.Spend(work.Used())
	})
	return p
}

func (p *program) compile(text string, b *budget.Budget) {
	env, err := environment()
	if err != nil {
		p.fault = &FieldError{Detail: "can't be used: " + err.Error()} // a test would see it
		return
	}
	tree, invalid := env.Parse(text, b)
	if invalid == nil {
		invalid = env.Check(tree)
	}
	if invalid != nil {
		p.fault = invalid.FieldError(text, "can't be read")
		return
	}
	// What a payload gives is seen when there is one: the compiler only guesses.
	if t := tree.Type(); !t.IsExactType(types.StringType) && !t.IsExactType(types.DynType) && !strings.Contains(text, "payload") {
		p.fault = &FieldError{Detail: fmt.Sprintf("gives a value of type %s, and must give text; string(x) makes text of a number", t)}
		return
	}
	if p.run, invalid = env.Plan(tree); invalid != nil {
		p.fault = invalid.FieldError(text, "can't be used")
	}
}

func evaluationFault(text string, err error) *FieldError {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		e = &Error{Message: fmt.Sprintf("it exceeds the limit of %d work units; use fewer loops or smaller values", maxKeySteps)}
	}
	if strings.Contains(e.Message, "no such overload") {
		e.Message = "its parts don't fit together; string(x) makes text of a number"
	}
	return e.FieldError(text, "can't be computed")
}

// lookup implements Variables. Decoding the payload is not charged: it happens once per job and
// takes linear time.
func (v *KeyVars) lookup(name string) (any, bool) {
	if v.values == nil {
		v.values = map[string]any{
			"job.type": v.Type, "queue": v.Queue, "priority": v.Priority, "payload": Decode(v.Payload, types.DynType), "tags": v.Tags, "metadata": v.Metadata,
		}
	}
	value, ok := v.values[name]
	return value, ok
}
