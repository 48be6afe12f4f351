package cli

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// annotateCronError rewrites a validation error so that a caret marks each mistake in a schedule's
// cron expressions or exclusions:
//
//	0 0 30 2 *
//	    ^ February has no day 30
//
// If err is not such a validation error, it is returned unchanged.
func annotateCronError(err error, expressions, exclude []string) error {
	apiErr, ok := errors.AsType[*client.Error](err)
	if !ok {
		return err
	}

	var fields, annotations []string
	for _, problem := range apiErr.Errors {
		line := cronTextAtJSONPointer(problem.Pointer, expressions, exclude)
		if problem.Position == 0 || line == "" {
			fields = append(fields, strings.TrimLeft(problem.Pointer, "/")+": "+problem.Detail)
			continue
		}

		message := cmp.Or(problem.Message, problem.Detail)
		annotations = append(annotations, output.Sanitize(line), strings.Repeat(" ", problem.Position-1)+"^ "+message)
	}
	if len(annotations) == 0 {
		return err
	}

	lines := slices.Concat([]string{"invalid schedule:"}, fields, annotations)
	return exit.Failuref("nothing was changed; see /docs/reference/cron for the syntax, and use --dry-run to preview an expression",
		"%s", strings.Join(lines, "\n  "))
}

// cronTextAtJSONPointer returns the expression or exclusion that a JSON pointer such as
// /expressions/0 refers to, or "" if there is none.
func cronTextAtJSONPointer(pointer string, expressions, exclude []string) string {
	for prefix, texts := range map[string][]string{"/expressions/": expressions, "/exclude/": exclude} {
		number, ok := strings.CutPrefix(pointer, prefix)
		if i, err := strconv.Atoi(number); ok && err == nil && i < len(texts) {
			return texts[i]
		}
	}
	return ""
}
