package main

import (
	"embed"
	"fmt"
	"path"
	"regexp"
	"strings"
)

// Case is one conformance test. Each case runs against a new agent process.
type Case struct {
	// Name is the name of the case's file without the extension, such as "results-are-kept".
	Name string
	// RuleDescription describes the behavior that the case requires of the agent.
	RuleDescription string
	steps           []scriptStep
	hasLargeFrames  bool
}

// largeStringPattern matches a script's shorthand for a string of at least 100 kB.
var largeStringPattern = regexp.MustCompile(`"\d{6,} × `)

// scriptStep is one line of a case's script, joined with its continuation lines.
type scriptStep struct {
	lineNumber int
	linePrefix string
	text       string
}

//go:embed cases/*.txt
var caseFiles embed.FS

// LoadCases returns all cases, sorted by name.
func LoadCases() ([]Case, error) {
	entries, err := caseFiles.ReadDir("cases")
	if err != nil {
		return nil, err
	}

	cases := make([]Case, 0, len(entries))
	for _, entry := range entries {
		script, err := caseFiles.ReadFile(path.Join("cases", entry.Name()))
		if err != nil {
			return nil, err
		}
		c, err := parseCase(strings.TrimSuffix(entry.Name(), ".txt"), string(script))
		if err != nil {
			return nil, err
		}
		cases = append(cases, c)
	}
	return cases, nil
}

// parseCase parses the script of a case. The script's leading comment, before the first step,
// becomes the case's RuleDescription.
func parseCase(name, script string) (Case, error) {
	c := Case{Name: name, hasLargeFrames: strings.HasPrefix(name, "hostile-") || largeStringPattern.MatchString(script)}

	var rule []string
	for i, line := range strings.Split(strings.TrimRight(script, "\n"), "\n") {
		prefix, text, _ := strings.Cut(line, " ")
		switch prefix {
		case "<", ">", "!", "--":
			c.steps = append(c.steps, scriptStep{lineNumber: i + 1, linePrefix: prefix, text: text})
		case "#":
			if len(c.steps) == 0 {
				rule = append(rule, text)
			}
		case "": // a blank line, or the continuation of a step
			text = strings.TrimSpace(text)
			if text != "" && len(c.steps) > 0 {
				c.steps[len(c.steps)-1].text += " " + text
			}
		default:
			return c, fmt.Errorf("case %s, line %d: unknown line prefix %q", name, i+1, prefix)
		}
	}

	c.RuleDescription = strings.Join(rule, " ")
	if c.RuleDescription == "" || len(c.steps) == 0 {
		return c, fmt.Errorf("case %s: the script must have a leading comment and at least one step", name)
	}

	for _, s := range c.steps {
		if err := s.validate(); err != nil {
			return c, fmt.Errorf("case %s, line %d: %w", name, s.lineNumber, err)
		}
	}
	return c, nil
}

// validate checks the syntax of a step, so that a mistake in the script is not reported as an agent
// failure.
func (s scriptStep) validate() error {
	if s.linePrefix == "--" {
		_, _, err := findDirective(s.text)
		return err
	}
	_, err := parseScriptMessages(s.text)
	return err
}
