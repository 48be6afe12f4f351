package applyapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// document is the definition of one resource in a file.
type document struct {
	ref
	section
	// root and fields are set only while the document is in use. fields omits the kind, name and namespace.
	root, fields *yaml.Node
	// source is the text of an ordinary workflow file, which is stored exactly as written.
	source string
}

// problems collects validation errors. Each pointer is a location, such as "jobs.yaml:12".
type problems []job.FieldError

const (
	maxProblems     = 100
	maxProblemBytes = 2000
	maxPathBytes    = 1000
)

func (p *problems) add(location, message string) {
	if len(*p) < maxProblems {
		*p = append(*p, job.FieldError{Pointer: textutil.Truncate(location, maxProblemBytes), Detail: textutil.Truncate(message, maxProblemBytes)})
	}
}

func (p *plan) problemsError() error {
	if len(p.problems) == 0 {
		return nil
	}
	first, errorKind := p.problems[0], job.Invalid
	if p.denied {
		errorKind = job.Forbidden
	}
	return &rest.HTTPError{Cause: job.Errorf(errorKind, "invalid_resources", "nothing was changed: %s: %s", first.Pointer, first.Detail), FieldErrors: p.problems}
}

// parseFiles returns the well-formed documents in dependency order, and reports the others.
func (p *plan) parseFiles(ctx context.Context) (documents []*document, _ error) {
	defined := map[ref]string{}
	for _, file := range p.request.Files {
		if p.request.Prune && strings.TrimSpace(file.Content) == "" { // the output of a generator that failed
			p.problems.add(file.Path, "the file is empty; delete it to prune its resources")
		}

		var plainWorkflow *document
		documentCount := 0
		for s := range splitFile(textutil.Truncate(file.Path, maxPathBytes), file.Content) {
			root, err := p.parseSection(ctx, s)
			if err != nil {
				return nil, err
			}
			if root == nil {
				continue
			}
			documentCount++
			if root.Tag == nullTag {
				continue
			}

			d := &document{section: s, root: root}
			if invalidField, problem := d.readHeader(p.request.DefaultKind, p.caller.Namespace); problem != "" {
				p.problems.add(d.locate(invalidField), problem)
				continue
			}
			if first := defined[d.ref]; first != "" {
				p.problems.add(d.locate(""), fmt.Sprintf("%s is already defined at %s", d.ref, first))
				continue
			}

			hasNoHeader := len(d.fields.Content) == len(root.Content)
			if d.kind == kindWorkflow && hasNoHeader {
				plainWorkflow = d
			}
			defined[d.ref] = d.locate("")
			documents = append(documents, d)
			d.unload()
		}

		if plainWorkflow != nil && documentCount == 1 {
			plainWorkflow.source = file.Content
		}
	}

	slices.SortFunc(documents, func(a, b *document) int { return a.compare(b.ref) })
	return documents, nil
}

// parseSection parses a section and reserves memory for its resource. The root is nil if the section is
// empty or has a problem. It returns an error if planning must stop.
func (p *plan) parseSection(ctx context.Context, s section) (root *yaml.Node, _ error) {
	if err := p.next(ctx); err != nil {
		return nil, err
	}

	size := 0
	if parsed, err := s.parse(); err != nil {
		p.problems.add(s.describe(err))
	} else if parsed != nil {
		measured := measure(parsed)
		root = parsed
		size = measured.jsonBytes
		if size > maxDocumentBytes {
			p.problems.add(s.location(parsed.Line),
				fmt.Sprintf("the document is larger than %d MiB as JSON, after aliases are expanded", maxDocumentBytes>>20))
			root = nil
			size = 0
		} else if field(parsed, "steps") != nil { // a workflow is stored as YAML
			size += min(measured.layoutBytes, job.MaxDefinitionBytes)
		}
	}

	return root, p.task.reserve(documentOverheadBytes + len(s.path) + 2*size) // the request's body and the sandbox's row
}

// load parses the document again.
func (d *document) load() {
	if d.root == nil {
		d.root, _ = d.parse() // parseFiles has parsed the same text
		d.fields = without(d.root, "kind", "name", "namespace")
	}
}

func (d *document) unload() {
	d.root = nil
	d.fields = nil
}

// readHeader sets d.ref and d.fields. If it cannot, it returns the invalid field and the problem.
func (d *document) readHeader(defaultKind, namespace string) (invalidField, problem string) {
	if d.root.Kind != yaml.MappingNode {
		return "", `a resource must be a mapping with a kind and a name; separate resources with "---"`
	}

	header := map[string]string{"kind": defaultKind}
	expectWorkflow := defaultKind == kindWorkflow.String() && field(d.root, "kind") == nil
	if name := field(d.root, "workflow"); name != nil && (expectWorkflow || field(d.root, "steps") != nil) {
		header["kind"] = kindWorkflow.String()
		header["name"] = name.Value
	}
	for _, name := range []string{"kind", "name", "namespace"} {
		if v := field(d.root, name); v != nil {
			header[name] = v.Value
			if v.Value == "" || v.Tag == nullTag {
				return name, name + " must be a string that is not empty"
			}
		}
	}

	d.kind = kind(slices.Index(kindNames(), header["kind"]))
	d.name = header["name"]
	d.fields = without(d.root, "kind", "name", "namespace")
	switch {
	case header["kind"] == "":
		return "", "kind is required; use " + textutil.FormatChoices(kindNames())
	case d.kind < 0:
		return "kind", fmt.Sprintf("unknown kind %q; use %s", textutil.Excerpt(header["kind"]), textutil.FormatChoices(kindNames()))
	case !d.kind.isNamespaced() && header["namespace"] != "":
		return "namespace", fmt.Sprintf("the kind %s applies to the whole cluster; remove the namespace", d.kind)
	case d.kind == kindSettings:
		d.name = "" // a cluster has only one set of settings
	case d.name == "" && expectWorkflow:
		return "", `the workflow has no name; add the line "workflow: NAME"`
	case d.name == "":
		return "", "name is required"
	case d.kind.isNamespaced():
		d.namespace = model.StoredNamespace(cmp.Or(header["namespace"], namespace))
	}

	if v := field(d.fields, "paused"); v != nil && v.Value != "false" { // the API would ignore it as a read-only field
		return "paused", "a file cannot pause or resume a resource; remove the field paused, and use a command such as `orrery schedule pause`"
	}
	return "", ""
}

// locateError returns the file and line of a validation error.
func (d *document) locateError(e job.FieldError) string {
	if e.Line > 0 && d.source != "" {
		return fmt.Sprintf("%s:%d", d.path, e.Line)
	}
	return d.locate(e.Pointer)
}

// locate returns the file and line of a field, or of its closest ancestor in the document. The field is
// a JSON pointer or a workflow path such as "steps[2].with".
func (d *document) locate(pointer string) string {
	separators := ".[]"
	if strings.HasPrefix(pointer, "/") {
		separators = "/"
	}

	d.load()
	node, line := d.root, d.root.Line
	for name := range strings.FieldsFuncSeq(pointer, func(c rune) bool { return strings.ContainsRune(separators, c) }) {
		key, value := entry(node, name)
		if i, err := strconv.ParseUint(name, 10, 31); err == nil && node.Kind == yaml.SequenceNode && int(i) < len(node.Content) {
			key, value = node.Content[i], node.Content[i]
		}
		if key == nil {
			break
		}
		node, line = value, key.Line
	}
	return d.location(line)
}
