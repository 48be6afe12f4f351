package typeapi

import (
	"cmp"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/text/builtinhint"
)

// knownTypes returns the selected types of a namespace, sorted by name. A task without a definition is among
// them, with revision 0, if it has declared options or a connected agent.
func (h *Handler) knownTypes(namespace string, isSelected func(name string) bool) []*model.Type {
	isServed := map[string]bool{}
	for _, a := range h.Machine.Agents() {
		if a.Namespace == namespace && !a.Status.Offline() {
			for i := range a.Capabilities {
				isServed[a.Capabilities[i].Type] = true
			}
		}
	}
	isTask := func(d *model.Declaration) bool {
		return d.Namespace == namespace && isSelected(d.Type) && (d.Options != nil || isServed[d.Type] && !builtinhint.IsBuiltIn(d.Type))
	}

	byName := map[string]*model.Type{}
	for _, d := range h.Machine.Declarations(isTask) {
		row := cmp.Or(byName[d.Type], &model.Type{Namespace: namespace, Name: d.Type, CreatedAt: d.DeclaredAt})
		row.CreatedAt = min(row.CreatedAt, d.DeclaredAt)
		row.UpdatedAt = max(row.UpdatedAt, d.DeclaredAt)
		byName[d.Type] = row
	}
	for _, row := range h.Machine.Types() {
		if row.Namespace == namespace && isSelected(row.Name) {
			byName[row.Name] = row
		}
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b *model.Type) int { return cmp.Compare(a.Name, b.Name) })
}

// isTaskWithoutOptions reports whether the type in the path is known only because a connected agent has its task.
func (h *Handler) isTaskWithoutOptions(x *rest.Exchange) bool {
	if h.Machine.Type(x.Key()) != nil || len(h.declarationsOf(x.Namespace, x.Name)) > 0 {
		return false
	}
	return len(h.knownTypes(x.Namespace, func(name string) bool { return name == x.Name })) > 0
}
