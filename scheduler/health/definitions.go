package health

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// workflowVerdict is the result of validating the latest version of a workflow.
type workflowVerdict struct {
	rev     uint64
	problem string // "" if the workflow is valid
}

// maxShownDefinitions limits the definitions that a condition describes.
const maxShownDefinitions = 10

// checkDefinitions reports the stored definitions that would be rejected as new input. They keep
// working as they always have, which is probably not what their authors meant.
func (c *Checker) checkDefinitions(ctx context.Context, n *namespace) error {
	var problems []string
	add := func(subject, problem string) {
		if problem != "" {
			problems = append(problems, subject+": "+textutil.TruncateRunes(problem, 4*maxSelectorRunes)+".")
		}
	}

	for _, s := range n.schedules {
		add("Schedule "+s.Name, selectorProblem(s.Template.Effective(nil).Requires))
		add("Schedule "+s.Name, commandProblem(&s.Template))
	}
	for _, t := range n.types {
		if t.Defaults != nil {
			add("Job type "+t.Name, selectorProblem(t.Defaults.Requires))
		}
	}
	for _, w := range n.workflows {
		problem, err := c.workflowProblem(ctx, w)
		if err != nil {
			return err
		}
		add("Workflow "+w.Name, problem)
	}
	if len(problems) == 0 {
		return nil
	}

	cause := textutil.FormatCount(len(problems), "stored definition") + " may have an unintended effect. " +
		strings.Join(sliceutil.First(problems, maxShownDefinitions), " ")
	if more := len(problems) - maxShownDefinitions; more > 0 {
		cause += fmt.Sprintf(" Correct these to see %d more.", more)
	}
	n.add(api.Condition{
		Kind:     api.ConditionDefinitionUnsafe,
		Severity: api.SeverityWarning,
		Count:    int64(len(problems)),
		Cause:    cause,
		Fix:      "Correct each definition, and save it again.",
	})
	return nil
}

func selectorProblem(text string) string {
	if err := selector.CheckNew(text); err != nil {
		return fmt.Sprintf("the selector %q %v", textutil.TruncateRunes(text, maxSelectorRunes), err)
	}
	return ""
}

func commandProblem(t *model.Template) string {
	argv := payloads.Argv(t.Type, t.Payload)
	i := payloads.FindShellOperator(argv)
	if i < 0 {
		return ""
	}
	return fmt.Sprintf("argv[%d] %s", i, payloads.ShellOperatorProblem(argv, i))
}

// workflowProblem returns the first problem of a workflow's latest version, or "". It parses each version once.
func (c *Checker) workflowProblem(ctx context.Context, w *model.Workflow) (string, error) {
	if known := c.workflowVerdicts[w.Key()]; known.rev == w.Rev || model.IsGeneratedWorkflow(w.Name) {
		return known.problem, nil
	}

	version, err := c.cfg.Machine.WorkflowVersion(ctx, w.Key(), w.Version)
	if version == nil {
		return "", err
	}
	def, problems := c.cfg.Definitions.Parse(ctx, version.Source)
	if err := ctx.Err(); err != nil {
		return "", err
	}
	if def != nil {
		problems = def.ShellOperatorProblems(nil)
	}

	verdict := workflowVerdict{rev: w.Rev}
	if len(problems) > 0 {
		verdict.problem = fmt.Sprintf("line %d: %s", problems[0].Line, problems[0].Message)
	}
	c.workflowVerdicts[w.Key()] = verdict
	return verdict.problem, nil
}

func (c *Checker) pruneWorkflowVerdicts() {
	maps.DeleteFunc(c.workflowVerdicts, func(key model.Key, _ workflowVerdict) bool { return c.cfg.Machine.Workflow(key) == nil })
}
