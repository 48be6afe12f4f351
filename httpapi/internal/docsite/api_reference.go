package docsite

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// openAPIDocument holds the parts of an OpenAPI document that appear in the API reference.
type openAPIDocument struct {
	Info       struct{ Description, Version string }
	Tags       []struct{ Name, Description string }
	Paths      map[string]map[string]apiOperation
	Components struct{ Schemas map[string]*apiSchema }
}

type apiOperation struct {
	OperationID, Summary, Description string
	Tags                              []string
	Permission                        string `json:"x-permission"`
	Curl                              string `json:"x-curl"`
	Parameters                        []struct {
		Name, In, Description string
		Explode, Required     bool
		Schema                *apiSchema
	}
	RequestBody apiBody
	Responses   map[string]apiBody
}

type apiBody struct {
	Description string
	Content     map[string]struct{ Schema *apiSchema }
}

type apiSchema struct {
	Ref                                   string `json:"$ref"`
	Type                                  any    // a string or a list of strings
	Description, Format, ContentEncoding  string
	Properties                            map[string]*apiSchema
	AdditionalProperties                  json.RawMessage // a schema or a Boolean
	Required                              []string
	Items                                 *apiSchema
	OneOf                                 []*apiSchema
	Enum                                  []any
	Default                               json.RawMessage
	Minimum, Maximum, MaxLength, MaxItems json.Number
}

var citedPagePattern = lazyregexp.New(`(^| )(/docs/[a-z]+(?:[/-][a-z]+)+)`)

// descriptionMarkdown converts a description to Markdown, and turns references to documentation pages into
// links.
func descriptionMarkdown(s string) string {
	return citedPagePattern().ReplaceAllString(textutil.EscapeMarkdown(s), "$1[$2]($2.md)")
}

func isAPIReference(name string) bool { return name == "api" || strings.HasPrefix(name, "api/") }

func apiAreaTitle(tag string) string {
	return strings.ToUpper(tag[:1]) + strings.ReplaceAll(tag[1:], "-", " ")
}

// apiNavigation returns the links to the overview and to the page of each API area.
func apiNavigation(tags []string) navGroup {
	nav := navGroup{title: "HTTP API", links: []navLink{{title: "Overview", name: "api"}}}
	for _, tag := range tags {
		nav.links = append(nav.links, navLink{title: apiAreaTitle(tag), name: "api/" + tag})
	}
	return nav
}

// apiReference generates the API reference as Markdown files, keyed by file name. The reference
// consists of an overview, one page per API area and one page per schema.
func apiReference(openAPI []byte) (map[string][]byte, error) {
	var doc openAPIDocument
	if err := json.Unmarshal(openAPI, &doc); err != nil {
		return nil, fmt.Errorf("decode the OpenAPI document: %w", err)
	}

	files := map[string][]byte{}
	overview := apiPage{doc: &doc}
	overview.printf("# HTTP API\n\n<!-- keywords: REST, OpenAPI, endpoints -->\n\n%s\n\n",
		descriptionMarkdown(doc.Info.Description))
	overview.printf("This reference describes version %s. The node serves its OpenAPI document at `/openapi.json`. ",
		descriptionMarkdown(doc.Info.Version))
	overview.printf("The examples expect the node's address in `ORRERY_ADDR`:\n\n```sh\nexport ORRERY_ADDR=http://127.0.0.1:7700\n```\n\n| Area | Description |\n|---|---|\n")

	for _, tag := range doc.Tags {
		memory.CollectSmallHeap()
		title := apiAreaTitle(tag.Name)
		overview.printf("| [%s](%s.md) | %s |\n", title, tag.Name, descriptionMarkdown(tag.Description))
		area := apiPage{doc: &doc, schemaDir: "schemas/"}
		area.printf("# %s API\n\n%s\n\n", title, descriptionMarkdown(tag.Description))
		area.writeOperations(tag.Name)
		files["api/"+tag.Name+".md"] = bytes.Clone(area.Bytes())
	}
	files["api/README.md"] = overview.Bytes()

	for name, schema := range doc.Components.Schemas {
		object := apiPage{doc: &doc}
		object.printf("# %s object\n\n%s\n\n", descriptionMarkdown(name), describeWithConstraints(schema.Description, schema))
		object.writeFields(schema, false)
		files["api/schemas/"+name+".md"] = bytes.Clone(object.Bytes())
	}
	return files, nil
}

// apiPage accumulates the Markdown of one page.
type apiPage struct {
	bytes.Buffer
	doc *openAPIDocument
	// schemaDir is the relative path from this page to the schema pages.
	schemaDir string
}

func (p *apiPage) printf(format string, args ...any) { fmt.Fprintf(&p.Buffer, format, args...) }

func (p *apiPage) writeOperations(tag string) {
	// List the area's main routes first. These are the routes whose path starts with /v1/<tag>.
	isMain := func(route string) bool { return strings.HasPrefix(route, "/v1/"+tag) }
	routes := slices.Sorted(maps.Keys(p.doc.Paths))
	mainRoutes := sliceutil.Filter(routes, isMain)

	for _, route := range slices.Concat(mainRoutes, slices.DeleteFunc(routes, isMain)) {
		for _, method := range []string{"post", "get", "put", "patch", "delete"} {
			if op := p.doc.Paths[route][method]; slices.Contains(op.Tags, tag) {
				p.writeOperation(strings.ToUpper(method)+" "+route, &op)
			}
		}
	}
}

func (p *apiPage) writeOperation(route string, op *apiOperation) {
	p.printf("## %s {#%s}\n\n**`%s`** · Permission: %s\n\n%s\n\n",
		descriptionMarkdown(op.Summary), op.OperationID, route, op.Permission, descriptionMarkdown(op.Description))
	if op.Curl != "" {
		p.printf("```sh\ncurl %s\n```\n\n", strings.ReplaceAll(op.Curl, "$ORRERY/", "$ORRERY_ADDR/"))
	}

	if len(op.Parameters) > 0 {
		p.printf("<details><summary>Parameters</summary>\n\n| Name | In | Type | Description |\n|---|---|---|---|\n")
		for _, param := range op.Parameters {
			if param.Explode && param.Schema.Type == "object" {
				param.Name += ".KEY"
			}
			if param.Required && param.In != "path" {
				param.In += ", required"
			}
			p.printf("| `%s` | %s | %s | %s |\n",
				param.Name, param.In, p.typeName(param.Schema), describeWithConstraints(param.Description, param.Schema))
		}
		p.printf("\n</details>\n\n")
	}

	if content := op.RequestBody.Content; len(content) > 0 {
		p.printf("<details><summary>Request body</summary>\n\n%s\n\n", p.mediaTypes(op.RequestBody))
		p.writeFields(content["application/json"].Schema, true)
		p.printf("</details>\n\n")
	}

	p.printf("<details><summary>Responses</summary>\n\n| Status | Description | Body |\n|---|---|---|\n")
	for _, status := range slices.Sorted(maps.Keys(op.Responses)) {
		p.printf("| %s | %s | %s |\n",
			status, descriptionMarkdown(op.Responses[status].Description), p.mediaTypes(op.Responses[status]))
	}
	p.printf("\n</details>\n\n")
}

func (p *apiPage) mediaTypes(body apiBody) string {
	var lines []string
	for _, media := range slices.Sorted(maps.Keys(body.Content)) {
		schema := cmp.Or(body.Content[media].Schema, &apiSchema{})
		lines = append(lines, fmt.Sprintf("`%s`: %s", media, cmp.Or(descriptionMarkdown(schema.Description), p.typeName(schema))))
	}
	return strings.Join(lines, "<br>")
}

// writeFields writes a table of an object's fields. If isRequest is true, it marks the required
// fields and lists them first.
func (p *apiPage) writeFields(schema *apiSchema, isRequest bool) {
	if schema != nil && schema.Ref != "" {
		schema = p.doc.Components.Schemas[path.Base(schema.Ref)]
	}
	if schema == nil || len(schema.Properties) == 0 {
		return
	}

	var required, optional strings.Builder
	for _, name := range slices.Sorted(maps.Keys(schema.Properties)) {
		field := schema.Properties[name]
		rows := &optional
		note := ""
		if isRequest && slices.Contains(schema.Required, name) {
			rows, note = &required, ", required"
		}
		fmt.Fprintf(rows, "| `%s` | %s%s | %s |\n", name, p.typeName(field), note, describeWithConstraints(field.Description, field))
	}
	p.printf("| Field | Type | Description |\n|---|---|---|\n%s%s\n", required.String(), optional.String())
}

// typeName returns a short name for a schema, with links to named schemas.
func (p *apiPage) typeName(schema *apiSchema) string {
	if schema == nil {
		return "any"
	}
	if schema.Ref != "" {
		return fmt.Sprintf("[%s](%s%[1]s.md)", path.Base(schema.Ref), p.schemaDir)
	}

	names := sliceutil.Map(schema.OneOf, p.typeName)
	// The type is a single name or a list of names. It is nil if the schema has only alternatives or
	// allows any value.
	types, ok := schema.Type.([]any)
	if !ok {
		types = []any{schema.Type}
	}
	for _, t := range types {
		var values apiSchema
		switch {
		case t == nil:
		case t == "array":
			names = append(names, "array of "+p.typeName(schema.Items))
		case t == "object" && json.Unmarshal(schema.AdditionalProperties, &values) == nil:
			names = append(names, "map of "+p.typeName(&values))
		case schema.Format == "date-time":
			names = append(names, "timestamp")
		default:
			names = append(names, strings.TrimSpace(fmt.Sprint(schema.ContentEncoding, " ", t)))
		}
	}
	return cmp.Or(strings.Join(names, " or "), "any")
}

// describeWithConstraints appends the schema's allowed values, default and limits to a description.
func describeWithConstraints(description string, schema *apiSchema) string {
	if schema == nil {
		return descriptionMarkdown(description)
	}

	var values []string
	for _, v := range slices.Concat(schema.Enum, cmp.Or(schema.Items, &apiSchema{}).Enum) {
		values = append(values, fmt.Sprintf("`%v`", v))
	}

	addNote := func(format, value string) {
		if value != "" {
			description += fmt.Sprintf(format, value)
		}
	}
	addNote(" Values: %s.", strings.Join(values, ", "))
	addNote(" Default: `%s`.", string(schema.Default))
	addNote(" Minimum: %s.", schema.Minimum.String())
	addNote(" Maximum: %s.", schema.Maximum.String())
	addNote(" At most %s bytes.", schema.MaxLength.String())
	addNote(" At most %s items.", schema.MaxItems.String())
	return descriptionMarkdown(description)
}
