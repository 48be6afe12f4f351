// Package selector selects agents by their labels, gauges and other attributes. A selector has one
// of two forms. The short form is a list of terms that must all match (term.go). The other form is
// a CEL expression (cel.go):
//
//	env=prod,group!=web,gauges.gpu_utilization<50
//	labels.env == "prod" && (gauges.gpu_utilization < 50.0 || "render" in queues)
//
// [Parse] accepts both forms, but they treat a missing label differently. In the short form, an
// agent without the label env matches only negative terms, such as env!=prod and !env. In CEL,
// reading a missing label is an error. The agent then matches only if the expression is true
// regardless of that error, as when the other operand of || is true.
//
// ambiguity.go has the rule for new input.
// index_key.go derives keys for looking up candidate agents. mismatch.go explains why agents do not
// match. targets.go finds the agents whose match is not known. version.go compares versions.
package selector
