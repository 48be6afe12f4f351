// Package expression compiles and evaluates every CEL expression (https://cel.dev) in Orrery: agent
// selectors, limit keys and workflow expressions. No other package creates a CEL program.
//
// CEL's own cost limit is not used, for two reasons. First, CEL charges for an operation only after
// the operation has run. Second, if a value contains the same list many times, CEL counts that list
// only once.
//
// Instead, Env.BuildProgram inserts meters into the expression. Every loop gets a meter. Every
// function has a cost rule, which measures the expanded size of the arguments, in which every
// occurrence of a list counts. The cost is charged to a budget.Budget before the function runs. If
// the budget is exhausted, the evaluation is aborted. The || and && operators can suppress other
// errors, but not this one.
//
// Unlike standard CEL, the language has one number type, as JSON does. See number.go.
//
// Compilation is bounded too. The length, depth and node count of an expression are limited. Deeply
// nested static types are erased, because they could make the type checker take exponential time.
//
// Evaluation is deterministic. Loops visit the keys of a map in sorted order.
//
// Since v0.32, the CEL module's path is cel.dev/cel-go. If you know the type of a variable, declare
// it. Untyped JSON has the type dyn, and the type checker cannot detect mistakes in the use of such
// values. CEL's CostLimit and InterruptCheckFrequency options are left unset, because the budget
// handles both the work limit and cancellation.
//
// compile.go parses and checks expressions, and program.go and call.go evaluate them. library.go
// lists every function with its rule from cost.go. json.go converts values, and key.go evaluates
// limit keys.
package expression
