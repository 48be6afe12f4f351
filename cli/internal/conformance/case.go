package conformance

import (
	"embed"
	"fmt"
	"path"
	"strings"
)

// Case is one thing that is checked, with an agent process of its own.
type Case struct {
	// Name is that of its file, such as "results-are-kept".
	Name string
	// RuleDescription says in a sentence or two what an agent has to do.
	RuleDescription string
	steps           []scriptStep
}

// scriptStep is a line of a case, with the lines that continue it.
type scriptStep struct {
	lineNumber int
	linePrefix string
	text       string
}

//go:embed cases/*.txt
var caseFiles embed.FS

// LoadCases returns all cases, in the order of their names.
func LoadCases() ([]Case, error) {
	entries, err := caseFiles.ReadDir("cases")
	if err != nil {
		return nil, err
	}
	all := make([]Case, 0, len(entries))
	for _, e := range entries {
		b, err := caseFiles.ReadFile(path.Join("cases", e.Name()))
		if err != nil {
			return nil, err
		}
		c, err := parseCase(strings.TrimSuffix(e.Name(), ".txt"), string(b))
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

// parseCase reads a case. The comment at its beginning is its rule.
func parseCase(name, text string) (Case, error) {
	c := Case{Name: name}
	var rule []string
	for i, line := range strings.Split(strings.TrimRight(text, "\n"), "\n") {
		switch mark, text, _ := strings.Cut(line, " "); mark {
		case "<", ">", "!", "--":
			c.steps = append(c.steps, scriptStep{i + 1, mark, text})
		case "#":
			if len(c.steps) == 0 {
				rule = append(rule, text)
			}
		case "":
			if text = strings.TrimSpace(text); text != "" && len(c.steps) > 0 {
				c.steps[len(c.steps)-1].text += " " + text
			}
		default:
			return c, fmt.Errorf("case %s, line %d: a line begins with %q", name, i+1, mark)
		}
	}
	c.RuleDescription = strings.Join(rule, " ")
	if c.RuleDescription == "" || len(c.steps) == 0 {
		return c, fmt.Errorf("case %s: it has no rule or no steps", name)
	}
	for _, s := range c.steps {
		if err := s.validate(); err != nil {
			return c, fmt.Errorf("case %s, line %d: %w", name, s.lineNumber, err)
		}
	}
	return c, nil
}

// validate finds mistakes of the script before an agent is blamed for them.
func (s scriptStep) validate() error {
	if s.linePrefix == "--" {
		_, _, err := findDirective(s.text)
		return err
	}
	_, err := parseScriptMessages(s.text)
	return err
}
