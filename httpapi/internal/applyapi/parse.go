package applyapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api"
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

// headerFields identify a document's resource. The other fields define it.
var headerFields = []string{"kind", "name", "namespace"}

// problems collects validation errors. Each pointer is a location, such as "jobs.yaml:12".
type problems []job.FieldError

const (
	maxProblems     = 100
	maxProblemBytes = 2000
	maxPathBytes    = 1000
)

func (p *problems) add(location, message string) {
	if len(*p) < maxProblems {
		*p = append(*p, job.FieldError{
			Pointer: textutil.Truncate(location, maxProblemBytes),
			Detail:  textutil.Truncate(message, maxProblemBytes),
		})
	}
}

func (p *plan) problemsError() error {
	if len(p.problems) == 0 {
		return nil
	}

	errorKind := job.Invalid
	if p.denied {
		errorKind = job.Forbidden
	}
	first := p.problems[0]
	return &rest.HTTPError{
		Cause:       job.Errorf(errorKind, "invalid_resources", "nothing was changed: %s: %s", first.Pointer, first.Detail),
		FieldErrors: p.problems,
	}
}

// parseFiles returns the well-formed documents in dependency order, and reports the others.
func (p *plan) parseFiles(ctx context.Context) (documents []*document, _ error) {
	definedAt := map[ref]string{}
	for _, file := range p.request.Files {
		inFile, err := p.parseFile(ctx, file, definedAt)
		if err != nil {
			return nil, err
		}
		documents = append(documents, inFile...)
	}

	slices.SortFunc(documents, func(a, b *document) int { return a.compare(b.ref) })
	return documents, nil
}

// parseFile returns the well-formed documents of one file, and adds their locations to definedAt.
func (p *plan) parseFile(ctx context.Context, file api.ResourceFile, definedAt map[ref]string) (documents []*document, _ error) {
	// An empty file may be the output of a generator that failed, so it must not cause pruning.
	if p.request.Prune && strings.TrimSpace(file.Content) == "" {
		p.problems.add(file.Path, "the file is empty; delete it to prune its resources")
	}

	var plainWorkflow *document // a workflow without the fields kind, name and namespace
	documentCount := 0
	path := textutil.Truncate(file.Path, maxPathBytes)
	for s := range splitFile(path, file.Content) {
		if err := p.checkLimits(ctx); err != nil {
			return nil, err
		}
		root, size := p.parseSection(s)
		// The resource is held twice: as a request's body and as a row in the sandbox.
		if err := p.task.reserve(documentOverheadBytes + len(path) + 2*size); err != nil {
			return nil, err
		}

		if root == nil {
			continue
		}
		documentCount++
		d := &document{section: s, root: root}
		if root.Tag == nullTag || !p.define(d, definedAt) {
			continue
		}

		hasNoHeader := len(d.fields.Content) == len(root.Content)
		if d.kind == kindWorkflow && hasNoHeader {
			plainWorkflow = d
		}
		documents = append(documents, d)
		d.unload()
	}

	// A file that holds nothing but a plain workflow is stored exactly as written.
	if plainWorkflow != nil && documentCount == 1 {
		plainWorkflow.source = file.Content
	}
	return documents, nil
}

// define identifies a document's resource and adds it to definedAt. If the header is invalid or the
// resource is a duplicate, it records a problem and returns false.
func (p *plan) define(d *document, definedAt map[ref]string) bool {
	invalidField, problem := d.readHeader(p.request.DefaultKind, p.caller.Namespace)
	if problem != "" {
		p.problems.add(d.locate(invalidField), problem)
		return false
	}
	if problem := p.checkNamespace(d.ref); problem != "" {
		p.problems.add(d.locate("namespace"), problem)
		return false
	}
	// The API ignores the read-only field paused, so the user would wrongly believe that it took effect.
	if paused := field(d.fields, "paused"); paused != nil && paused.Value != "false" {
		p.problems.add(d.locate("paused"),
			"a file cannot pause or resume a resource; remove the field paused, and use a command such as `orrery schedule pause`")
		return false
	}

	location := d.locate("")
	if first := definedAt[d.ref]; first != "" {
		p.problems.add(location, fmt.Sprintf("%s is already defined at %s", d.ref, first))
		return false
	}
	definedAt[d.ref] = location
	return true
}

// checkNamespace returns a problem if the request names a namespace, and r belongs to another one.
func (p *plan) checkNamespace(r ref) (problem string) {
	selected := p.selectedNamespace
	actual := model.NamespaceName(r.namespace)
	if r.kind == kindNamespace {
		actual = r.name
	}

	switch {
	case selected == "" || actual == selected:
		return ""
	case r.kind != kindNamespace && !r.kind.isNamespaced():
		return fmt.Sprintf("%s: it applies to the whole cluster, but you selected the namespace %q; select %q to change it",
			r, selected, job.DefaultNamespace)
	}
	return fmt.Sprintf("%s: it belongs to the namespace %q, but you selected %q; remove the namespace from the file to use yours",
		r, textutil.Excerpt(actual), selected)
}

// parseSection returns a section's root and the estimated size of its resource in bytes. The root is nil
// if the section is empty or has a problem.
func (p *plan) parseSection(s section) (root *yaml.Node, size int) {
	root, err := s.parse()
	if err != nil {
		p.problems.add(s.describe(err))
		return nil, 0
	}
	if root == nil {
		return nil, 0
	}

	measured := measure(root)
	size = measured.jsonBytes
	if size > maxDocumentBytes {
		p.problems.add(s.location(root.Line),
			fmt.Sprintf("the document is larger than %d MiB as JSON, after aliases are expanded", maxDocumentBytes>>20))
		return nil, 0
	}
	if field(root, "steps") != nil { // a workflow is stored as YAML
		size += min(measured.layoutBytes, job.MaxDefinitionBytes)
	}
	return root, size
}

// load parses the document again if it was unloaded.
func (d *document) load() {
	if d.root == nil {
		d.root, _ = d.parse() // parseFiles has parsed the same text
		d.fields = without(d.root, headerFields...)
	}
}

// unload frees the parsed nodes, which can be far larger than the text.
func (d *document) unload() {
	d.root = nil
	d.fields = nil
}

// readHeader sets d.ref and d.fields. If it cannot, it returns the invalid field and the problem.
func (d *document) readHeader(defaultKind, namespace string) (invalidField, problem string) {
	if d.root.Kind != yaml.MappingNode {
		return "", `a resource must be a mapping with a kind and a name; separate resources with "---"`
	}

	// An ordinary workflow file has no header, and gives its name as "workflow: NAME".
	header := map[string]string{"kind": defaultKind}
	expectWorkflow := defaultKind == kindWorkflow.String() && field(d.root, "kind") == nil
	isWorkflow := expectWorkflow || field(d.root, "steps") != nil
	if name := field(d.root, "workflow"); name != nil && isWorkflow {
		header["kind"] = kindWorkflow.String()
		header["name"] = name.Value
	}

	for _, name := range headerFields {
		value := field(d.root, name)
		if value == nil {
			continue
		}
		if value.Value == "" || value.Tag == nullTag {
			return name, name + " must be a string that is not empty"
		}
		header[name] = value.Value
	}

	d.fields = without(d.root, headerFields...)
	return d.setRef(header, namespace, expectWorkflow)
}

// setRef sets d.ref from the values of the header fields. It returns problems like readHeader.
func (d *document) setRef(header map[string]string, namespace string, expectWorkflow bool) (invalidField, problem string) {
	d.kind = kind(slices.Index(kindNames(), header["kind"]))
	d.name = header["name"]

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
	isSeparator := func(c rune) bool { return strings.ContainsRune(separators, c) }
	for name := range strings.FieldsFuncSeq(pointer, isSeparator) {
		key, value := entry(node, name)
		i, err := strconv.ParseUint(name, 10, 31)
		isElement := err == nil && node.Kind == yaml.SequenceNode && int(i) < len(node.Content)
		if isElement {
			key, value = node.Content[i], node.Content[i]
		}
		if key == nil {
			break
		}
		node, line = value, key.Line
	}
	return d.location(line)
}
