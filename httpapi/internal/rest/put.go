package rest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

// Put lets a PUT handler accept the response of the resource's GET handler. The fields that View has and
// Spec lacks are read-only, and put does not receive them.
//
// If the body is the current revision, unchanged, put is not called. Saving would make the client the
// resource's author, and some resources use their author's permissions.
func Put[Spec, View any](
	x *Exchange, body RawJSON, get func(*Exchange) (*View, error), put func(*Exchange, Body[Spec]) (*View, error),
) (*View, error) {
	if x.DefinitionOnly || !bytes.HasPrefix(body, []byte("{")) {
		return put(x, Body[Spec]{body})
	}

	writable := JSONFieldNames(reflect.TypeFor[Spec]())
	isWritable := func(name string) bool { return slices.Contains(writable, name) }
	readOnly := slices.DeleteFunc(JSONFieldNames(reflect.TypeFor[View]()), isWritable)
	sent := splitResource(body, readOnly)
	if len(sent.readOnly) == 0 {
		return put(x, Body[Spec]{body})
	}
	x.BodyWasFetched = sent.readOnly["revision"] != nil

	// get sets x.etagRevision as a side effect. Hold back that ETag, which must not appear in an error
	// response, until it is clear that the current resource is the response.
	view, err := get(x)
	x.hasETagRevision = false
	if err != nil && job.KindOf(err) != job.NotFound {
		return nil, err
	}
	var current resourceFields
	if view != nil {
		encoded, err := json.Marshal(view)
		if err != nil {
			return nil, err
		}
		current = splitResource(encoded, readOnly)
	}

	isCurrent := func(name string) bool { return SameJSON(sent.readOnly[name], current.readOnly[name]) }
	isLatest := x.BodyWasFetched && isCurrent("revision") && isCurrent("version")
	// If the client fetched an older revision, a read-only field may differ because another client has
	// changed it since. That cannot be told apart from an edit, so such a body is not checked.
	isOutdated := x.BodyWasFetched && view != nil && !isLatest
	if !isOutdated {
		if err := sent.checkIndirectFields(current); err != nil {
			return nil, err
		}
	}

	isUnchanged := isLatest && x.Precondition.Holds(x.etagRevision) && SameJSON(sent.writable, current.writable)
	if isUnchanged {
		x.hasETagRevision = true
		return view, nil
	}
	return put(x, Body[Spec]{sent.writable})
}

// resourceFields is a resource's JSON object, divided by whether PUT can set each field.
type resourceFields struct {
	writable RawJSON // includes unknown fields
	readOnly map[string][]byte
}

func splitResource(object []byte, readOnly []string) resourceFields {
	fields := resourceFields{writable: RawJSON("{"), readOnly: map[string][]byte{}}
	for key, value := range jsonscan.Members(object) {
		if i := indexOfQuoted(readOnly, key); i >= 0 {
			fields.readOnly[readOnly[i]] = value
		} else {
			fields.writable = fmt.Appendf(fields.writable, "%s:%s,", key, value)
		}
	}
	fields.writable = append(bytes.TrimSuffix(fields.writable, []byte(",")), '}')
	return fields
}

// indirectFields lists the read-only fields that a client can change by other means.
var indirectFields = []struct {
	name, instead string
	// derived marks a field that is computed from the writable fields. It is ignored if the resource does
	// not exist yet, so that a client can save a fetched resource under a new name.
	derived bool
}{
	{name: "paused", instead: "use POST …/pause or …/resume"},
	{name: "retention", instead: "use PUT …/retention"},
	{name: "command", instead: "set template.payload", derived: true},
	{name: "description", instead: "edit source", derived: true},
	{name: "input", instead: "edit source", derived: true},
	{name: "steps", instead: "edit source", derived: true},
}

// checkIndirectFields rejects an attempt to change one of indirectFields, which must not seem to succeed.
// current is the zero value if the resource does not exist.
func (f resourceFields) checkIndirectFields(current resourceFields) error {
	isUnset := func(v []byte) bool { return v == nil || IsNull(v) || string(v) == "false" }
	var d Decoder
	for _, field := range indirectFields {
		sent, stored := f.readOnly[field.name], current.readOnly[field.name]
		isIgnored := sent == nil || field.derived && current.readOnly == nil
		if isIgnored {
			continue
		}
		isUnchanged := isUnset(sent) && isUnset(stored) || SameJSON(sent, stored)
		if !isUnchanged {
			d.AddErrorf("read_only_field", FieldAt("", field.name), "is read-only; omit it and %s instead", field.instead)
		}
	}
	return d.Err()
}

// SameJSON reports whether two valid JSON values differ only in formatting. Nil equals only nil.
func SameJSON(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	return a != nil && b != nil && bytes.Equal(jsonscan.Canonical(a), jsonscan.Canonical(b))
}

// JSONFieldNames returns the JSON names of a struct's fields, including those of embedded structs.
func JSONFieldNames(t reflect.Type) (names []string) {
	for _, f := range reflect.VisibleFields(t) {
		if name := jsonscan.TagName(f); name != "" && name != "-" {
			names = append(names, name)
		}
	}
	return names
}
