// Package expression compiles and evaluates every CEL expression (https://cel.dev) in Orrery: agent
// selectors, limit keys and workflow expressions. No other package creates a CEL program.
//
// CEL's own cost limit is not used, because it is charged after an operation and counts a list that
// is shared eight times only once. Instead, Env.BuildProgram inserts a meter around the arguments of every
// operation whose cost depends on their size, and into every loop. A meter measures the expanded
// size of the values and spends that from a budget.Budget before the operation runs. An exhausted
// budget aborts the evaluation; || and && cannot absorb that error.
//
// Compilation is bounded too: by the length, depth and node count of an expression, and by erasing
// the static types that could make the type checker take exponential time.
//
// Evaluation is deterministic. Loops visit the keys of a map in sorted order.
//
// The CEL module's path is cel.dev/cel-go since v0.32. Declare the types of variables where they
// are known: untyped JSON is dyn, so the checker cannot reject mistakes in it. CEL's CostLimit and
// InterruptCheckFrequency are left unset, because the budget enforces both the limit and
// cancellation.
//
// compile.go parses and checks expressions, program.go evaluates them, and cost.go has the cost of
// each operation. functions.go adds library functions, json.go converts values, and key.go
// evaluates limit keys.
package expression
