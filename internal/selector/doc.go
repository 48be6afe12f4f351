// Package selector chooses agents by what is known of them. There are two ways to say which:
// the short form, whose terms must all fit, and CEL (https://cel.dev) for whatever it can't say.
//
//	env=prod,group!=web,gpu_utilization<50
//	labels.env == "prod" && (gauges.gpu_utilization < 50.0 || "render" in queues)
//
// Parse reads both. What an agent doesn't have fits nothing but the terms that ask for that:
// env!=prod and !env of the short form. In CEL such a part is unknown, and the agent fits only if
// the other parts decide it.
package selector
