package job

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
)

// Action is something that a user can do about an error, an explanation or a health condition.
//
// Create one with [ActionKind.On] or [ActionKind.Action].
type Action struct {
	// Kind is what to do. Later versions may add kinds.
	Kind ActionKind `json:"kind"`
	// Subject is the ID or name of the resource to act on. Omitted if there is none, or the user must choose it.
	Subject string `json:"subject,omitempty"`
	// Args holds the other arguments that are known, such as a step's name or a list's filters.
	Args map[string]string `json:"args,omitempty"`
	// Namespace is the namespace to act in. If omitted, it is that of the request that returned the action.
	Namespace string `json:"namespace,omitempty"`

	// Method is the method of the HTTP request that performs the action.
	Method string `json:"method"`
	// Path is the request's path and query, without the namespace.
	Path string `json:"path"`
	// Body is the request's JSON text, if it has a body.
	Body string `json:"body,omitempty"`
	// Command holds the arguments of the equivalent orrery command, without the namespace.
	Command []string `json:"command"`
	// Placeholders holds the words, such as STEP, that the user must replace in the request or the command.
	Placeholders []string `json:"placeholders,omitempty"`
}

// ActionKinds returns all kinds of action, sorted.
func ActionKinds() []ActionKind { return slices.Sorted(maps.Keys(actionForms)) }

// Action returns an action without a subject.
func (k ActionKind) Action() Action { return k.On("") }

// On returns an action on the resource with the given ID or name.
func (k ActionKind) On(subject any) Action {
	return Action{Kind: k, Subject: fmt.Sprint(subject)}.resolve()
}

// With returns a copy of a with an argument, which is a filter or the lowercase name of a placeholder.
func (a Action) With(name string, value any) Action {
	args := make(map[string]string, len(a.Args)+1)
	maps.Copy(args, a.Args)
	args[name] = fmt.Sprint(value)
	a.Args = args
	return a.resolve()
}

// In returns a copy of a that names its namespace. An action on the whole cluster is returned unchanged.
func (a Action) In(namespace string) Action {
	if !actionForms[a.Kind].clusterWide {
		a.Namespace = cmp.Or(namespace, DefaultNamespace)
	}
	return a
}

// String returns the action's HTTP request, such as "POST /v1/jobs/42/resume".
func (a Action) String() string {
	path := a.Path
	if a.Namespace != "" {
		path = addQuery(path, "namespace", a.Namespace)
	}
	return strings.TrimSpace(a.Method + " " + path + " " + a.Body)
}

// CommandLine returns the action's command, quoted for a POSIX shell.
func (a Action) CommandLine() string {
	words := slices.Clone(a.Command)
	if a.Namespace != "" {
		endOfFlags := slices.Index(words, "--")
		if endOfFlags < 0 {
			endOfFlags = len(words)
		}
		words = slices.Insert(words, endOfFlags, "--namespace", a.Namespace)
	}
	return commandLine(words)
}

func commandLine(args []string) string {
	words := append([]string{"orrery"}, args...)
	for i, word := range words {
		if word == "" || strings.Trim(word, shellSafeCharacters) != "" { // only an unsafe character survives the trim
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(words, " ")
}

const shellSafeCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_@%+=:,./-"

// AsCommand words the action as a command line in backticks, for use as an argument of [Advisef].
func (a Action) AsCommand() Advice { return a.worded("`" + a.CommandLine() + "`") }

// worded returns a sentence that consists of text, which stands for the action.
func (a Action) worded(text string) Advice {
	return Advice{Text: text, Parts: []AdvicePart{{Text: text, Action: &a}}}
}

// resolve derives the request and the command from the kind, the subject and the arguments.
func (a Action) resolve() Action {
	form := actionForms[a.Kind]
	a.Placeholders = nil

	// fill substitutes the known values into a template. A placeholder without a value stays in the
	// text, and is added to a.Placeholders for the user to replace.
	fill := func(template string, escape func(string) string) string {
		return expand(template, func(placeholder string) string {
			value := a.valueOf(placeholder)
			if value == "" && !slices.Contains(a.Placeholders, placeholder) {
				a.Placeholders = append(a.Placeholders, placeholder)
			}
			return escape(cmp.Or(value, placeholder))
		})
	}
	fillWords := func(template string) []string {
		words := strings.Fields(template)
		for i, word := range words {
			words[i] = fill(word, func(value string) string { return value })
		}
		return words
	}

	method, path, _ := strings.Cut(form.request, " ")
	a.Method = method
	a.Path = fill(path, url.PathEscape)
	a.Body = fill(form.body, escapeJSON)
	operands := fillWords(form.operands)
	flags := fillWords(form.flags)
	for _, name := range form.filters {
		if value := a.Args[name]; value != "" {
			a.Path = addQuery(a.Path, name, value)
			flags = append(flags, "--"+strings.ReplaceAll(name, "_", "-"), value)
		}
	}

	// An operand that starts with a dash would be parsed as a flag, unless it follows "--".
	command := strings.Fields(form.command)
	looksLikeFlag := func(word string) bool { return strings.HasPrefix(word, "-") }
	if slices.ContainsFunc(operands, looksLikeFlag) {
		a.Command = slices.Concat(command, flags, []string{"--"}, operands)
	} else {
		a.Command = slices.Concat(command, operands, flags)
	}
	return a
}

// valueOf returns the subject or argument that replaces a placeholder, or "" if it is not known.
func (a Action) valueOf(placeholder string) string {
	switch placeholder {
	case "ID", "NAME", "KEY":
		return a.Subject
	default:
		return a.Args[strings.ToLower(placeholder)]
	}
}

// expand replaces each <PLACEHOLDER> in template with its value.
func expand(template string, value func(placeholder string) string) string {
	before, rest, found := strings.Cut(template, "<")
	if !found {
		return template
	}
	placeholder, after, _ := strings.Cut(rest, ">")
	return before + value(placeholder) + expand(after, value)
}

func addQuery(path, name, value string) string {
	separator := "?"
	if strings.Contains(path, "?") {
		separator = "&"
	}
	// Commas are valid in a query, and keep a list readable.
	return path + separator + name + "=" + strings.ReplaceAll(url.QueryEscape(value), "%2C", ",")
}

func escapeJSON(value string) string {
	quoted, _ := json.Marshal(value) // a string always encodes
	return string(quoted[1 : len(quoted)-1])
}
