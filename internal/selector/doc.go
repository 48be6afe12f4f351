// Package selector selects agents by their labels, gauges and other attributes. A selector is
// either a list of terms that must all match (term.go) or a CEL expression (cel.go):
//
//	env=prod,group!=web,gpu_utilization<50
//	labels.env == "prod" && (gauges.gpu_utilization < 50.0 || "render" in queues)
//
// [Parse] accepts both forms. In the short form, a missing label matches only env!=prod and !env.
// In CEL, a missing label is an error, and the agent matches only if the rest of the expression
// decides the result.
//
// index_key.go derives keys for looking up candidate agents. mismatch.go explains why agents do not
// match. version.go compares versions.
package selector
