package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// AllNamespaces is the namespace of a role binding that applies to every namespace. Only such a
// binding grants access to cluster-wide resources.
const AllNamespaces = "*"

// The limits on an identity's role bindings.
const (
	MaxBindings           = 100
	MaxPatternsPerBinding = 100 // in each list
)

// Target is the resource that an action applies to: a job (Queue and Type), a queue, a job type or a
// workflow. If only Namespace is set, the target is the whole namespace.
type Target struct {
	// Namespace is a namespace's name, "" for the default namespace, or AllNamespaces for the cluster.
	Namespace             string
	Queue, Type, Workflow string
}

// Cluster is the target of actions on cluster-wide resources.
func Cluster() Target { return Target{Namespace: AllNamespaces} }

// JobTarget returns the target of an action on a job.
func JobTarget(namespace string, s *model.Spec) Target {
	return Target{Namespace: namespace, Queue: s.Queue, Type: s.Type}
}

// TargetOfJob is [JobTarget] for a stored job.
func TargetOfJob(j *model.Job) Target { return JobTarget(j.Namespace, j.Spec) }

func isNarrowed(b *model.RoleBinding) bool { return len(b.Queues)+len(b.Types)+len(b.Workflows) > 0 }

func appliesIn(b *model.RoleBinding, namespace string) bool {
	return b.Namespace == AllNamespaces || b.Namespace == model.NamespaceName(namespace)
}

// covers reports whether all of the target lies within the binding. For example, a binding that is
// narrowed to a job type covers no queue, because a queue can also hold jobs of other types.
func covers(b *model.RoleBinding, t Target) bool {
	switch {
	case !appliesIn(b, t.Namespace):
		return false
	case !isNarrowed(b):
		return true
	case t.Workflow != "":
		return Matches(b.Workflows, t.Workflow)
	case len(b.Queues) == 0: // narrowed only to types or workflows, so the queue does not matter
		return Matches(b.Types, t.Type)
	}
	return Matches(b.Queues, t.Queue) && (len(b.Types) == 0 || Matches(b.Types, t.Type))
}

// Matches reports whether name matches any of the patterns. A pattern is a name, or a prefix that
// ends with "*". The empty name matches nothing.
func Matches(patterns []string, name string) bool {
	return name != "" && slices.ContainsFunc(patterns, func(pattern string) bool {
		prefix, isPrefix := strings.CutSuffix(pattern, "*")
		return name == pattern || isPrefix && strings.HasPrefix(name, prefix)
	})
}

// namesType reports whether the binding lists a job type explicitly: by its exact name, or by a
// matching pattern that contains a dot. For example, "file.*" lists "file.get", but "*" does not.
func namesType(b *model.RoleBinding, jobType string) bool {
	return slices.ContainsFunc(b.Types, func(pattern string) bool {
		return pattern == jobType || strings.Contains(pattern, ".") && Matches([]string{pattern}, jobType)
	})
}

// ValidateBinding returns the problems of a role binding. The JSON pointers are relative to the
// binding.
func ValidateBinding(b *model.RoleBinding) (problems []job.FieldError) {
	reject := func(pointer, format string, args ...any) {
		problems = append(problems, job.FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)})
	}

	switch {
	case rolePermissions[b.Role] == nil:
		reject("/role", "is %q; use one of %s", textutil.Excerpt(b.Role), strings.Join(Roles(), ", "))
	case b.Role == RoleBackup && b.Namespace != AllNamespaces:
		reject("/namespace", "must be * for the backup role, because a backup holds all namespaces")
	case isNarrowed(b) && slices.Contains([]string{RoleAdmin, RoleMetrics, RoleBackup}, b.Role):
		reject("/role", "is %s, which cannot be narrowed to queues, types or workflows", b.Role)
	case len(b.Secrets) > 0 && !roleGrants(b.Role, Submit):
		reject("/secrets", "does not apply to the %s role, which cannot submit jobs", b.Role)
	case b.Role == RoleAgent && len(b.Workflows) > 0:
		reject("/workflows", "does not apply to the agent role; narrow the role to queues or types")
	case b.Role == RoleApprover && isNarrowed(b) && len(b.Workflows) == 0:
		reject("/workflows", "is required to narrow the approver role, because only workflows have approvals")
	}

	if b.Namespace != AllNamespaces {
		if problem := model.ValidateNamespace(b.Namespace); problem != "" {
			reject("/namespace", "%s; use a namespace's name, or * for all namespaces", problem)
		}
	}

	return slices.Concat(problems,
		ValidatePatterns("queues", b.Queues),
		ValidatePatterns("types", b.Types),
		ValidatePatterns("workflows", b.Workflows),
		ValidatePatterns("secrets", b.Secrets))
}

// ValidatePatterns returns the problems of the patterns in the named field. See Matches for their syntax.
func ValidatePatterns(field string, patterns []string) (problems []job.FieldError) {
	for i, pattern := range patterns {
		if prefix, isPrefix := strings.CutSuffix(pattern, "*"); isPrefix {
			pattern = prefix + "x" // validate a name that the pattern matches
		}
		if problem := job.ValidateName(pattern); problem != "" {
			problems = append(problems, job.FieldError{Pointer: fmt.Sprintf("/%s/%d", field, i), Detail: problem})
		}
	}
	return problems
}
