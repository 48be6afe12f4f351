package yamldoc

import (
	"errors"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

var (
	tabIndentPattern          = regexp.MustCompile(`(?m)^ *\t`)
	unquotedExpressionPattern = regexp.MustCompile(`[:,\[][^"'\n]*\$\{\{`)
	wrongTypePattern          = regexp.MustCompile(`(?s)^(line \d+): cannot unmarshal .* into (.*)$`)
)

// describeSyntaxError returns the YAML parser's error. For common mistakes, it adds a hint on how
// to fix them.
func describeSyntaxError(err error, text []byte) error {
	message := strings.TrimPrefix(err.Error(), "yaml: ")
	mayBeTab := strings.Contains(message, "tab character") || strings.Contains(message, "cannot start any token")
	switch {
	case mayBeTab && tabIndentPattern.Match(text):
		message += "; indent with spaces, not tabs"
	case strings.Contains(message, "did not find expected ','") && unquotedExpressionPattern.Match(text):
		message += `; inside {...} or [...], put quotes around a value that contains an expression: "${{ ... }}"`
	}
	return errors.New(message)
}

// describeDecodeError rewrites the YAML decoder's error so that it does not mention Go types.
func describeDecodeError(err error) error {
	typeErr, ok := errors.AsType[*yaml.TypeError](err)
	if !ok {
		return errors.New(strings.TrimPrefix(err.Error(), "yaml: "))
	}
	messages := make([]string, len(typeErr.Errors))
	for i, message := range typeErr.Errors {
		if m := wrongTypePattern.FindStringSubmatch(message); m != nil {
			message = m[1] + ": the value must be " + describeGoType(m[2])
		}
		messages[i] = message
	}
	return errors.New(strings.Join(messages, "; "))
}

// describeGoType describes the YAML values that decode into the named Go type.
func describeGoType(name string) string {
	switch {
	case strings.HasPrefix(name, "[]"):
		return "a list"
	case name == "string":
		return "a string"
	case name == "bool":
		return "true or false"
	case strings.HasPrefix(name, "int"), strings.HasPrefix(name, "uint"):
		return "an integer"
	case strings.HasSuffix(name, ".Duration"):
		return "a duration such as 30s"
	}
	return "an object"
}
