package applyapi

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/textutil"
	"go.yaml.in/yaml/v3"
)

// document is the definition of one resource in a file.
type document struct {
	ref
	path string
	root *yaml.Node
	// fields is root without the kind, name and namespace.
	fields *yaml.Node
	// source is the text of an ordinary workflow file, which is stored exactly as written.
	source string
}

// problems collects validation errors. Each pointer is a location, such as "jobs.yaml:12".
type problems []job.FieldError

const (
	maxProblems     = 100
	maxProblemBytes = 2000
)

func (p *problems) add(location, message string) {
	if len(*p) < maxProblems {
		*p = append(*p, job.FieldError{Pointer: textutil.Truncate(location, maxProblemBytes), Detail: textutil.Truncate(message, maxProblemBytes)})
	}
}

func (p *problems) err() error {
	if len(*p) == 0 {
		return nil
	}
	first := (*p)[0]
	return &rest.HTTPError{Cause: job.Errorf(job.Invalid, "invalid_resources", "nothing was changed: %s: %s", first.Pointer, first.Detail), FieldErrors: *p}
}

// linePrefix matches the position at the start of a YAML or workflow error.
var linePrefix = regexp.MustCompile(`^line (\d+)(?:, column \d+)?: `)

// parseFiles returns the well-formed documents in dependency order, and reports the others. A document
// without a namespace belongs to the given one.
func parseFiles(r *api.ApplyRequest, namespace string, report *problems) (list []*document) {
	defined := map[ref]*document{}
	values, size := 0, 0
	for _, f := range r.Files {
		if len(*report) == maxProblems {
			return nil
		}
		nodes, err := readYAML([]byte(f.Content))
		if err != nil {
			if m := linePrefix.FindStringSubmatch(err.Error()); m != nil {
				f.Path += ":" + m[1]
			}
			report.add(f.Path, linePrefix.ReplaceAllString(err.Error(), ""))
		}
		for _, n := range nodes {
			v, s := measure(n)
			if values, size = values+v, size+s; values > maxValues || size > maxBytes {
				report.add(f.Path, fmt.Sprintf("the files have more than %d values or %d MiB of data in total; split them into several sets", maxValues, maxBytes>>20))
				return nil
			}
			if len(n.Content) == 0 || n.Content[0].Tag == nullTag {
				continue
			}
			d := &document{path: f.Path, root: n.Content[0]}
			if at, problem := d.readHeader(r.DefaultKind, namespace); problem != "" {
				report.add(d.locate(at), problem)
				continue
			}
			if first := defined[d.ref]; first != nil {
				report.add(d.locate(""), fmt.Sprintf("%s is already defined at %s", d.ref, first.locate("")))
				continue
			}
			if d.kind == kindWorkflow && len(nodes) == 1 && len(d.fields.Content) == len(d.root.Content) {
				d.source = f.Content
			}
			defined[d.ref], list = d, append(list, d)
		}
	}
	slices.SortFunc(list, func(a, b *document) int { return a.compare(b.ref) })
	return list
}

// readHeader sets d.ref and d.fields. If it cannot, it returns the invalid field and the problem.
func (d *document) readHeader(defaultKind, namespace string) (at, problem string) {
	if d.root.Kind != yaml.MappingNode {
		return "", `a resource must be a mapping with a kind and a name; separate resources with "---"`
	}
	header := map[string]string{"kind": defaultKind}
	expectWorkflow := defaultKind == kindWorkflow.String() && field(d.root, "kind") == nil
	if name := field(d.root, "workflow"); name != nil && (expectWorkflow || field(d.root, "steps") != nil) {
		header["kind"], header["name"] = kindWorkflow.String(), name.Value
	}
	for _, name := range []string{"kind", "name", "namespace"} {
		if v := field(d.root, name); v != nil {
			if header[name] = v.Value; v.Value == "" || v.Tag == nullTag {
				return name, name + " must be a string that is not empty"
			}
		}
	}
	d.kind, d.name, d.fields = kind(slices.Index(kindNames(), header["kind"])), header["name"], without(d.root, "kind", "name", "namespace")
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
		d.namespace = storedNamespace(cmp.Or(header["namespace"], namespace))
	}
	if v := field(d.fields, "paused"); v != nil && v.Value != "false" { // the API would ignore it as a read-only field
		return "paused", "a file cannot pause or resume a resource; remove the field paused, and use a command such as `orrery schedule pause`"
	}
	return "", ""
}

// locateError returns the file and line of a validation error.
func (d *document) locateError(e job.FieldError) string {
	if m := linePrefix.FindStringSubmatch(e.Detail); m != nil && d.source != "" {
		return d.path + ":" + m[1]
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
	n, line := d.root, d.root.Line
	for name := range strings.FieldsFuncSeq(pointer, func(c rune) bool { return strings.ContainsRune(separators, c) }) {
		key, value := entry(n, name)
		if i, err := strconv.Atoi(name); err == nil && n.Kind == yaml.SequenceNode && i >= 0 && i < len(n.Content) {
			key, value = n.Content[i], n.Content[i]
		}
		if key == nil {
			break
		}
		n, line = value, key.Line
	}
	return fmt.Sprintf("%s:%d", d.path, line)
}
