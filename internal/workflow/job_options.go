package workflow

import (
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

// A step may write max_attempts inside the "retry" object, but a job submission has it at the top
// level. The functions in this file move it there before they merge a step's options with the
// workflow's defaults. A "retry" object that contains nothing else is removed.

// appendJobOption appends a job option to the keys and values of a YAML mapping.
func appendJobOption(fields []*yaml.Node, key, value *yaml.Node) []*yaml.Node {
	if key.Value != "retry" || value.Kind != yaml.MappingNode {
		return append(fields, key, value)
	}

	rest := *value
	rest.Content = nil
	for pair := range slices.Chunk(value.Content, 2) {
		switch pair[0].Value {
		case "max_attempts":
			fields = append(fields, pair...)
		case "on", "except":
			rest.Content = append(rest.Content, pair[0], asErrorPatternList(pair[1]))
		default:
			rest.Content = append(rest.Content, pair...)
		}
	}

	if len(rest.Content) > 0 || len(value.Content) == 0 {
		fields = append(fields, key, &rest)
	}
	return fields
}

// asErrorPatternList converts a single error pattern to a list, which a job submission requires. An
// expression is left unchanged, and must evaluate to a list.
func asErrorPatternList(n *yaml.Node) *yaml.Node {
	if n.Kind != yaml.ScalarNode || hasExpression(n) {
		return n
	}
	return &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq", Content: []*yaml.Node{n}, Line: n.Line, Column: n.Column}
}

// normalizeJobOptions applies appendJobOption to each field of n, which may be nil.
func normalizeJobOptions(n *yaml.Node) *yaml.Node {
	normalized := &yaml.Node{Kind: yaml.MappingNode}
	for key, value := range mappingFields(n) {
		normalized.Content = appendJobOption(normalized.Content, key, value)
	}
	return normalized
}

// isComputedRetry reports whether a "retry" option is an expression, whose fields are not known yet.
func isComputedRetry(value *yaml.Node) bool {
	return value != nil && value.Kind == yaml.ScalarNode && hasExpression(value)
}

// alternativeOptions pairs the options that set the same value. Either one on a step overrides a
// default for the other.
var alternativeOptions = map[string]string{
	"fairness_key":      "fairness_key_from",
	"fairness_key_from": "fairness_key",
	"ordering_key":      "ordering_key_from",
	"ordering_key_from": "ordering_key",
}

// noteOrdering sets Definition.UsesOrdering and UsesVersion3Options if the job options in n, which may be nil,
// include those options.
func (p *parser) noteOrdering(n *yaml.Node) {
	if mappingValue(n, "ordering_key") != nil || mappingValue(n, "ordering_key_from") != nil {
		p.rootDef.UsesOrdering = true
	}
	if mappingValue(n, "without") != nil || mappingValue(n, "resources") != nil {
		p.rootDef.UsesVersion3Options = true
	}
}

// inheritedOptions returns the keys and values of the defaults that a step does not override. If
// either "retry" option is an expression, the result decides which of "retry" and "max_attempts"
// the step inherits. Those two defaults are then returned separately, for renderSubmission.
func (p *parser) inheritedOptions(step *yaml.Node) (inherited, retryDefaults []*yaml.Node) {
	own, defaults := normalizeJobOptions(step), normalizeJobOptions(p.jobDefaults)
	computed := isComputedRetry(mappingValue(own, "retry")) || isComputedRetry(mappingValue(defaults, "retry"))
	for pair := range slices.Chunk(defaults.Content, 2) {
		name := pair[0].Value
		if computed && (name == "retry" || name == "max_attempts") {
			retryDefaults = append(retryDefaults, pair...)
			continue
		}

		alternative := alternativeOptions[name]
		isOverridden := mappingValue(own, name) != nil || alternative != "" && mappingValue(own, alternative) != nil
		if !isOverridden {
			inherited = append(inherited, pair...)
		}
	}
	return inherited, retryDefaults
}

// renderSubmission evaluates the step's job submission and merges retryDefaults into it.
func (j *jobStep) renderSubmission(sc *evalScope) (job.JSON, *evalError) {
	raw, evalErr := j.dynamicSubmission.render(sc)
	needsMerge := j.retryDefaults != nil || slices.Contains(j.computedOptions, "retry")
	if evalErr != nil || !needsMerge {
		return raw, evalErr
	}

	defaults, evalErr := j.retryDefaults.render(sc)
	raw = hoistMaxAttempts(raw)
	for name, value := range jsonscan.Fields(hoistMaxAttempts(defaults)) {
		if _, own := jsonscan.Field(raw, name); !own {
			raw = appendField(raw, name, value)
		}
	}
	return raw, evalErr
}

// hoistMaxAttempts returns a copy of a job's options, with max_attempts moved out of the "retry" object.
func hoistMaxAttempts(options job.JSON) (hoisted job.JSON) {
	for name, value := range jsonscan.Fields(options) {
		if attempts, ok := jsonscan.Field(value, "max_attempts"); ok && name == "retry" {
			var rest []byte
			for key, v := range jsonscan.Fields(value) {
				if key != "max_attempts" {
					rest = appendField(rest, key, v)
				}
			}
			hoisted = appendField(hoisted, "max_attempts", attempts)
			value = rest // nil if "retry" held nothing else, which drops the option
		}
		if value != nil {
			hoisted = appendField(hoisted, name, value)
		}
	}
	return hoisted
}
