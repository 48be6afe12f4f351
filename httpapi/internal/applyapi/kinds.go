package applyapi

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/text/yamldoc"
	"go.yaml.in/yaml/v3"
)

// kind is a kind of resource. The constants are in dependency order: a resource can require only
// resources of earlier kinds.
type kind int

const (
	kindSettings kind = iota
	kindNamespace
	kindIdentity
	kindQueue
	kindLimit
	kindType
	kindChannel
	kindWorkflow
	kindSchedule
	kindAlert
)

// kinds maps each kind to the IDs of its API operations. The names are stored with each resource's
// owner, and must match those that package fsm uses when it deletes a resource.
var kinds = [...]struct {
	name, file  string
	put, delete string
	// parts lists the fields that have their own operation.
	parts []part
}{
	kindSettings:  {"settings", "settings.yaml", "patchSettings", "", nil},
	kindNamespace: {"namespace", "namespaces.yaml", "setNamespace", "deleteNamespace", []part{{"retention", "setNamespaceRetention"}, {"quotas", "setNamespaceQuotas"}}},
	kindIdentity:  {"identity", "identities.yaml", "putIdentity", "deleteIdentity", nil},
	kindQueue:     {"queue", "queues.yaml", "", "", []part{{"retention", "setQueueRetention"}}},
	kindLimit:     {"limit", "limits.yaml", "putLimit", "deleteLimit", nil},
	kindType:      {"type", "types.yaml", "putType", "deleteType", nil},
	kindChannel:   {"channel", "channels.yaml", "putChannel", "deleteChannel", nil},
	kindWorkflow:  {"workflow", "workflows.yaml", "putWorkflow", "deleteWorkflow", nil},
	kindSchedule:  {"schedule", "schedules.yaml", "putSchedule", "deleteSchedule", nil},
	kindAlert:     {"alert", "alerts.yaml", "putAlert", "deleteAlert", nil},
}

type part struct{ field, operationID string }

func (k kind) String() string { return kinds[k].name }

func (k kind) isNamespaced() bool { return k >= kindQueue }

func kindNames() (names []string) {
	for k := range kind(len(kinds)) {
		names = append(names, k.String())
	}
	return names
}

// ref identifies a resource. namespace is "" for the default namespace and for cluster-wide kinds.
type ref struct {
	kind            kind
	namespace, name string
}

var defaultNamespace = ref{kind: kindNamespace, name: job.DefaultNamespace}

func (r ref) key() model.Key { return model.KeyOf(r.namespace, r.name) }

func (r ref) compare(other ref) int {
	return cmp.Or(cmp.Compare(r.kind, other.kind), cmp.Compare(r.namespace, other.namespace), cmp.Compare(r.name, other.name))
}

func (r ref) String() string {
	name := r.name
	if r.namespace != "" {
		name = r.namespace + "/" + name
	}
	return strings.TrimSpace(r.kind.String() + " " + rest.AuditText(name))
}

// isImplicit reports whether the resource is usable without a definition. Pruning resets such a
// resource instead of deleting it.
func (r ref) isImplicit() bool { return kinds[r.kind].delete == "" || r == defaultNamespace }

// isGenerated reports whether the resource is an implementation detail of rollouts.
func (r ref) isGenerated() bool { return r.kind == kindWorkflow && model.IsGeneratedWorkflow(r.name) }

// step is a request whose body is the part of a document at a JSON pointer.
type step struct {
	Request
	pointer string
}

func (r ref) newStep(operationID, pointer string, body []byte) step {
	return step{Request{OperationID: operationID, Namespace: r.namespace, Name: r.name, Body: body}, pointer}
}

// putSteps returns the requests that replace the resource's definition with the given fields. The kind's
// put operation comes first, if it has one. It is followed by one request for each field that has its
// own operation, with an empty object as the body if the field is omitted.
func (r ref) putSteps(fields *yaml.Node) ([]step, error) {
	put, parts := kinds[r.kind].put, kinds[r.kind].parts
	if r == defaultNamespace {
		// The default namespace has only quotas, so skip its put operation and its retention.
		put, parts = "", parts[1:]
	}

	var steps []step
	for _, part := range parts {
		body := []byte("{}")
		if value := field(fields, part.field); value != nil && value.Tag != nullTag {
			body = yamldoc.AppendJSON(nil, value)
		}
		steps = append(steps, r.newStep(part.operationID, "/"+part.field, body))
		fields = without(fields, part.field)
	}

	switch {
	case put == "" && len(fields.Content) > 0:
		return nil, rest.InvalidField("unknown_field", "/"+fields.Content[0].Value,
			"is not a field of this resource; its only field is "+parts[0].field)
	case put == "":
		return steps, nil
	case r.kind == kindWorkflow:
		return []step{r.newStep(put, "", encodeYAML(withDefault(fields, "workflow", stringNode(r.name))))}, nil
	case r.kind == kindSchedule:
		if err := checkScheduleInput(fields); err != nil {
			return nil, err
		}
	case r.kind == kindNamespace:
		// The API keeps a description that the request omits, so clear it explicitly.
		fields = withDefault(fields, "description", stringNode(""))
	case r.kind == kindSettings:
		// Settings are patched, so reset each omitted one with an explicit null.
		for _, name := range model.SettingNames() {
			fields = withDefault(fields, name, &yaml.Node{Kind: yaml.ScalarNode, Tag: nullTag})
		}
	}
	body := yamldoc.AppendJSON(nil, yamldoc.StringifyJobFields(fields))
	return slices.Insert(steps, 0, r.newStep(put, "", body)), nil
}

func (r ref) deleteSteps() ([]step, error) {
	if r.isImplicit() {
		return r.putSteps(&yaml.Node{Kind: yaml.MappingNode})
	}
	return []step{r.newStep(kinds[r.kind].delete, "", nil)}, nil
}
