package applyapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *Handler) export(x *rest.Exchange) (*api.ResourceExport, error) {
	all := x.Query.Boolean("all", false)
	if all {
		if err := x.Require(access.Admin, access.Cluster()); err != nil {
			return nil, err
		}
	}
	x.EndPage() // an export can wait for minutes, and charges its own memory
	files, size := map[string][]string{}, 0
	ctx, t, finish, err := h.start(x)
	if err != nil {
		return nil, err
	}
	defer finish()
	refs := storedRefs(h.cluster.Machine)
	if err := t.reserve(len(refs) * rowOverheadBytes); err != nil {
		return nil, err
	}
	for _, v := range refs {
		if !all && !h.exportsWith(x.Namespace, v) {
			continue
		}
		file, text, err := h.exportResource(ctx, v)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		n := escapedSize(text)
		size += n
		if size > maxBytes {
			return nil, rest.TooLarge("", fmt.Sprintf("the export exceeds %d MiB; export one namespace at a time, or use `orrery backup`", maxBytes>>20))
		}
		if err := t.reserve(3 * n); err != nil { // encoding the response makes two copies
			return nil, err
		}
		if text != "" {
			files[file] = append(files[file], text)
		}
	}
	out := api.ResourceExport{Files: []api.ResourceFile{}}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		out.Files = append(out.Files, api.ResourceFile{Path: name, Content: strings.Join(files[name], "---\n")})
	}
	return &out, nil
}

// exportsWith reports whether the export of a namespace includes r. A backup adds the namespace itself,
// because recovered jobs need its retention and quotas.
func (h *Handler) exportsWith(namespace string, r ref) bool {
	if r.kind == kindNamespace {
		return h.IsBackup && model.StoredNamespace(r.name) == namespace
	}
	return r.kind.isNamespaced() && r.namespace == namespace
}

// exportResource returns a resource's document and the path of its file. Both are empty if the resource
// has no definition.
func (h *Handler) exportResource(ctx context.Context, r ref) (file, text string, err error) {
	n, err := exportedFields(ctx, h.cluster.Machine, r)
	if err == nil && h.IsBackup && isPaused(h.cluster.Machine, r) {
		// Apply rejects this field, so a recovery cannot start the paused work unnoticed.
		n = withDefault(cmp.Or(n, new(yaml.Node)), "paused", &yaml.Node{
			Kind:  yaml.ScalarNode,
			Tag:   "!!bool",
			Value: "true",
		})
	}
	if n == nil {
		return "", "", err
	}
	if r.kind == kindSchedule {
		markInputAsJSON(n)
	}
	file = kinds[r.kind].file
	if r.kind.isNamespaced() {
		namespace := cmp.Or(r.namespace, job.DefaultNamespace)
		file = namespace + "/" + file
		n = withDefault(n, "namespace", stringNode(namespace))
	}
	if r.name != "" {
		n = withDefault(n, "name", stringNode(r.name))
	}
	return file, string(encodeYAML(withDefault(n, "kind", stringNode(r.kind.String())))), nil
}

// exportedFields returns the fields of a resource's exported document, or nil if it has none.
func exportedFields(ctx context.Context, m *fsm.Machine, r ref) (*yaml.Node, error) {
	n, err := storedFields(ctx, m, r)
	if n == nil || r.isGenerated() {
		return nil, err
	}
	identity, err := runsAs(ctx, m, r)
	if err != nil {
		return nil, err
	}
	if !identity.Can(access.Admin, access.Cluster()) { // it must not gain the roles of the identity that applies the export
		n = withDefault(without(n, runAsField), runAsField, stringNode(identity.Name))
	}
	return n, nil
}
