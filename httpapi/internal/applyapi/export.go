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
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *Handler) export(x *rest.Exchange) (*api.ResourceExport, error) {
	wholeCluster := x.Query.Boolean("all", false)
	if wholeCluster {
		if err := x.Require(access.Admin, access.Cluster()); err != nil {
			return nil, err
		}
	}

	x.EndPage() // an export can wait for minutes, and charges its own memory
	ctx, task, finish, err := h.start(x)
	if err != nil {
		return nil, err
	}
	defer finish()

	refs := storedRefs(h.cluster.Machine)
	if err := task.reserve(len(refs) * rowOverheadBytes); err != nil {
		return nil, err
	}

	// The files of one namespace can be applied to any other. A backup's files are meant for the same one.
	namesNamespaces := wholeCluster || h.IsBackup
	files := map[string][]string{}
	totalBytes := 0
	for _, r := range refs {
		if !wholeCluster && !h.exportsWith(x.Namespace, r) {
			continue
		}
		file, text, err := h.exportResource(ctx, r, namesNamespaces)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}

		textBytes := escapedSize(text)
		totalBytes += textBytes
		if totalBytes > maxBytes {
			return nil, rest.TooLarge("", fmt.Sprintf("the export exceeds %d MiB; export one namespace at a time, or use `orrery backup`", maxBytes>>20))
		}
		if err := task.reserve(3 * textBytes); err != nil { // encoding the response makes two copies
			return nil, err
		}
		if text != "" {
			files[file] = append(files[file], text)
		}
	}

	result := api.ResourceExport{Files: []api.ResourceFile{}}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		result.Files = append(result.Files, api.ResourceFile{Path: name, Content: strings.Join(files[name], "---\n")})
	}
	return &result, nil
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
func (h *Handler) exportResource(ctx context.Context, r ref, withNamespace bool) (file, text string, err error) {
	fields, err := exportedFields(ctx, h.cluster.Machine, r)
	if err == nil && h.IsBackup && isPaused(h.cluster.Machine, r) {
		// Mark a paused resource in a backup's export. Apply rejects this field, so the operator has to
		// remove it, and cannot start the paused work by accident during a recovery.
		fields = withDefault(cmp.Or(fields, new(yaml.Node)), "paused", &yaml.Node{
			Kind:  yaml.ScalarNode,
			Tag:   "!!bool",
			Value: "true",
		})
	}
	if fields == nil {
		return "", "", err
	}

	if r.kind == kindSchedule {
		markInputAsJSON(fields)
	}

	file = kinds[r.kind].file
	if r.kind.isNamespaced() {
		namespace := model.NamespaceName(r.namespace)
		file = namespace + "/" + file
		if withNamespace {
			fields = withDefault(fields, "namespace", stringNode(namespace))
		}
	}
	if r.name != "" {
		fields = withDefault(fields, "name", stringNode(r.name))
	}
	return file, string(encodeYAML(withDefault(fields, "kind", stringNode(r.kind.String())))), nil
}

// exportedFields returns the fields of a resource's exported document, or nil if it has none.
func exportedFields(ctx context.Context, m *fsm.Machine, r ref) (*yaml.Node, error) {
	fields, err := storedFields(ctx, m, r)
	if fields == nil || r.isGenerated() {
		return nil, err
	}

	identity, err := runsAs(ctx, m, r)
	if err != nil {
		return nil, err
	}
	// Without run_as, an applied resource runs as the identity that applies it, and could gain that
	// identity's roles. Name the current identity explicitly, unless it already has every permission.
	if !identity.Can(access.Admin, access.Cluster()) {
		fields = withDefault(without(fields, runAsField), runAsField, stringNode(identity.Name))
	}
	return fields, nil
}
