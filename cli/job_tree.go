package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// showJobTree prints a job's steps and descendants on a timeline.
func (a *app) showJobTree(ctx context.Context, id job.ID, now time.Time) error {
	root, err := a.client.Jobs.Tree(ctx, id)
	if err != nil || len(root.Nodes) == 0 {
		return err
	}

	a.out.Printf("\n")
	table := treeTable{
		Table: a.out.NewTable("STEP", "STATE", "TIMELINE", "TIME", "DETAIL"),
		begin: root.StartedAt,
		end:   cmp.Or(root.FinishedAt, job.TimeOf(now)),
	}
	table.addNodes(root, "")
	return table.Flush()
}

// treeTable is a table whose timeline runs from begin to end.
type treeTable struct {
	*output.Table
	begin, end job.Time
}

// addNodes adds the rows below parent. A node with an ID is a job or a run, and any other node is a step.
func (t treeTable) addNodes(parent *api.TreeNode, indent string) {
	for _, node := range parent.Nodes {
		name := output.CollapseAndTruncate(node.Name, 32)
		switch {
		case node.ID != 0:
			name = fmt.Sprintf("%s %d %s", node.Kind, node.ID, name)
		case node.Kind != string(job.StepFunction):
			name += " (" + node.Kind + ")"
		}
		allStepsOmitted := node.ID != 0 && len(node.Nodes) == 0 && node.Omitted > 0
		if allStepsOmitted {
			name += " +" + textutil.FormatCount(node.Omitted, "step")
		}

		elapsed := cmp.Or(node.FinishedAt, t.end).Sub(node.StartedAt).Duration()
		t.AddRow(indent+name, node.State, t.bar(node), output.FormatElapsed(elapsed), output.CollapseAndTruncate(node.Detail, 120))
		t.addNodes(node, indent+"│ ")
	}

	switch {
	case parent.Omitted <= 0:
		return
	case parent.ID == 0: // a step with omitted children
		t.AddRow(fmt.Sprintf("%s… %d more", indent, parent.Omitted))
	case len(parent.Nodes) > 0: // if all of a job's steps are omitted, its own row has the count instead
		t.AddRow(indent + "… " + textutil.FormatCount(parent.Omitted, "other step"))
	}
}

// bar draws a thin line while node exists, and a block while its code runs.
func (t treeTable) bar(node *api.TreeNode) string {
	width := 20
	if t.MaxWidth > 0 {
		width = max(8, t.MaxWidth/4-10) // leave room for the details on a narrow terminal
	}
	cells := slices.Repeat([]rune{'·'}, width)

	// cellAt maps a time to the index of its cell. A time outside the timeline maps to the first or last cell.
	cellAt := func(at job.Time) int {
		index := int(job.Duration(width) * at.Sub(t.begin) / max(1, t.end.Sub(t.begin)))
		return min(max(0, index), width-1)
	}
	fill := func(from, to job.Time, symbol rune) {
		for i := cellAt(from); i <= cellAt(cmp.Or(to, t.end)); i++ {
			cells[i] = symbol
		}
	}

	fill(node.StartedAt, node.FinishedAt, '─')
	for _, period := range node.Periods {
		fill(period.StartedAt, period.FinishedAt, '█')
	}
	return string(cells)
}

func (a *app) showJobSteps(ctx context.Context, id job.ID) error {
	return output.ListFormat[job.Step]{
		Header:   []string{"STEP", "KIND", "FINISHED", "RESULT"},
		RowCells: func(s job.Step) []any { return []any{s.Name, s.Kind, s.At, stepOutcomeText(s.Result, s.Error)} },
	}.Print(a.out, a.client.Jobs.Steps(ctx, id))
}

func (a *app) showJobChildren(ctx context.Context, id job.ID, step string) error {
	return output.ListFormat[job.Child]{
		Header: []string{"INDEX", "ID", "TYPE", "STATE", "RESULT"},
		RowCells: func(c job.Child) []any {
			state := "unfinished"
			if c.State.Terminal() {
				state = c.State.String()
			}
			return []any{c.Index, c.ID, cmp.Or(c.Type, "workflow "+c.Workflow), state, stepOutcomeText(c.Result, c.Error)}
		},
	}.Print(a.out, a.client.Jobs.Children(ctx, id, step))
}

func stepOutcomeText(result job.JSON, failure *job.Failure) string {
	return output.CollapseAndTruncate(cmp.Or(failureText(failure), string(result)), 80)
}

// parentText describes the step that created a child job or run. It returns "" for nil.
func parentText(parent *job.Parent) string {
	if parent == nil {
		return ""
	}
	text := fmt.Sprintf("job %d, step %s[%d]", parent.Job, parent.Step, parent.Index)
	if parent.Root != parent.Job {
		text += fmt.Sprintf(" (root: job %d)", parent.Root)
	}
	return text
}

func (a *app) childRetryHint(parent *job.Parent) string {
	return "if its parent has failed too, " + a.command("job explain %d", parent.Job) + " shows how to retry it"
}
