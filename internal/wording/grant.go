package wording

import (
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// narrowestRoles maps a permission to the least powerful role that grants it, unless they have the same name.
var narrowestRoles = map[string]string{
	"approve":  "approver",
	"connect":  "agent",
	"download": "viewer",
	"operate":  "operator",
	"submit":   "submitter",
	"upload":   "submitter",
	"view":     "viewer",
}

// shellWord quotes a name that may contain a shell's special characters, as a user's name can.
func shellWord(name string) string {
	if job.ValidateName(name) == "" {
		return name
	}
	return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
}

var concealedScopes = map[string]string{"job": " --type TYPE", "schedule": " --type TYPE", "run": " --workflow WORKFLOW"}

// scopeFlags returns the flags of `orrery identity grant` that cover a target and nothing else.
func scopeFlags(target string) string {
	_, f, _, _ := fact.Cut(target)
	if f.Name == fact.AllNamespaces.Name {
		return "--all-namespaces"
	}
	if f.Name != fact.Target.Name || len(f.Args) != len(fact.Target.Params) { // the target is concealed or truncated
		kind, _, _ := strings.Cut(target, " ")
		return "--namespace NAME" + concealedScopes[kind]
	}

	flags := []string{"--namespace", model.NamespaceName(f.Args[3])}
	for i, flag := range []string{"--workflow", "--type", "--queue"} {
		if job.ValidateName(f.Args[i]) == "" {
			flags = append(flags, flag, f.Args[i])
		}
	}
	return strings.Join(flags, " ")
}
