package httpapi

import (
	"bytes"
	"fmt"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

// ServeHTTP serves a request and fails the test if the response does not match the OpenAPI document.
func (b *testAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if _, benchmark := b.t.(*testing.B); benchmark {
		b.API.ServeHTTP(w, r)
		return
	}
	rec := &responseCopy{ResponseWriter: w}
	b.API.ServeHTTP(rec, r)
	if rec.status == 0 || rec.failed || r.Method == http.MethodHead {
		return
	}
	if err := sharedContract.check(b.API, r.Pattern, rec.status, rec.media, rec.body.Bytes()); err != nil {
		b.t.Errorf("%s %.100s: the response violates the OpenAPI document: %v\n%.500s", r.Method, r.URL, err, rec.body.Bytes())
	}
}

// responseCopy records the status and media type of a response, and its body if that is JSON.
type responseCopy struct {
	http.ResponseWriter
	status int
	media  string
	body   bytes.Buffer
	failed bool // a write failed, so the body is incomplete
}

func (c *responseCopy) Unwrap() http.ResponseWriter { return c.ResponseWriter }

func (c *responseCopy) record(status int) {
	if c.status == 0 && status >= http.StatusOK {
		c.status = status
		c.media, _, _ = mime.ParseMediaType(c.Header().Get("Content-Type"))
	}
}

func (c *responseCopy) WriteHeader(status int) {
	c.record(status)
	c.ResponseWriter.WriteHeader(status)
}

func (c *responseCopy) Write(p []byte) (int, error) {
	if c.record(http.StatusOK); isJSONMedia(c.media) {
		c.body.Write(p)
	}
	n, err := c.ResponseWriter.Write(p)
	c.failed = c.failed || err != nil
	return n, err
}

func isJSONMedia(media string) bool {
	return media == rest.MediaJSON || strings.HasSuffix(media, "+json")
}

// contract validates responses. It loads the document once and compiles each schema on first use.
type contract struct {
	mu       sync.Mutex
	document any
	compiler *jsonschema.Compiler
}

var sharedContract contract

// lookup returns the object at a path of keys, or nil.
func lookup(v any, keys ...string) map[string]any {
	object, _ := v.(map[string]any)
	for _, key := range keys {
		object, _ = object[key].(map[string]any)
	}
	return object
}

func (c *contract) load(a *API) error {
	text, err := a.openAPIDocument()
	if err != nil {
		return err
	}
	if c.document, err = jsonschema.UnmarshalJSON(bytes.NewReader(text)); err != nil {
		return err
	}
	// Clients must tolerate new fields, but the server must document every field that it sends.
	for _, s := range lookup(c.document, "components", "schemas") {
		if s := lookup(s); s["properties"] != nil && s["additionalProperties"] == nil {
			s["additionalProperties"] = false
		}
	}
	c.compiler = jsonschema.NewCompiler()
	c.compiler.AssertFormat()
	return c.compiler.AddResource("urn:openapi", c.document)
}

// schema returns the schema of a response, or nil if its body is not JSON or is not described.
func (c *contract) schema(a *API, pattern string, status int, media string) (*jsonschema.Schema, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.compiler == nil {
		if err := c.load(a); err != nil {
			return nil, err
		}
	}
	method, route, _ := strings.Cut(pattern, " ")
	method = strings.ToLower(method)
	responses := lookup(c.document, "paths", route, method, "responses")
	if responses == nil { // the dashboard, or an unknown route
		if media == "application/problem+json" {
			return c.compiler.Compile("urn:openapi#/components/schemas/Problem")
		}
		return nil, nil
	}
	key := strconv.Itoa(status)
	if responses[key] == nil && status >= http.StatusBadRequest {
		key = "default"
	}
	switch content := lookup(responses, key, "content"); {
	case responses[key] == nil:
		return nil, fmt.Errorf("status %d is not documented", status)
	case content == nil && media == "":
		return nil, nil
	case content[media] == nil:
		return nil, fmt.Errorf("media type %q is not documented for status %d", media, status)
	case !isJSONMedia(media):
		return nil, nil
	}
	if ref, ok := lookup(responses, key, "content", media, "schema")["$ref"].(string); ok {
		return c.compiler.Compile("urn:openapi" + ref)
	}
	escape := strings.NewReplacer("/", "~1", "{", "%7B", "}", "%7D").Replace
	return c.compiler.Compile(fmt.Sprintf("urn:openapi#/paths/%s/%s/responses/%s/content/%s/schema", escape(route), method, key, escape(media)))
}

func (c *contract) check(a *API, pattern string, status int, media string, body []byte) error {
	s, err := c.schema(a, pattern, status, media)
	if s == nil || err != nil {
		return err
	}
	v, err := jsonschema.UnmarshalJSON(bytes.NewReader(body))
	if err != nil {
		return err
	}
	return s.Validate(v)
}

func TestContractRejectsWrongResponses(t *testing.T) {
	t.Parallel()
	b := newTestAPI(t)
	for _, tt := range []struct {
		status      int
		media, body string
		valid       bool
	}{
		{200, rest.MediaJSON, `{"operations":[]}`, true},
		{200, rest.MediaJSON, `{"operations":null}`, false},
		{200, rest.MediaJSON, `{}`, false},
		{200, rest.MediaJSON, `{"operations":[],"extra":1}`, false},
		{200, rest.MediaText, ``, false},
		{201, rest.MediaJSON, `{"operations":[]}`, false},
		{500, "application/problem+json", `{}`, false},
	} {
		if err := sharedContract.check(b.API, "GET /v1/operations", tt.status, tt.media, []byte(tt.body)); (err == nil) != tt.valid {
			t.Errorf("%d %s %s: %v", tt.status, tt.media, tt.body, err)
		}
	}
}
