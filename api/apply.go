package api

// Values of ResourceChange.Action.
const (
	ResourceCreate = "create"
	ResourceUpdate = "update"
	ResourceDelete = "delete"
	// ResourceAdopt adds a resource to a set without changing its definition.
	ResourceAdopt = "adopt"
)

// ResourceFile is a YAML or JSON file that defines resources.
type ResourceFile struct {
	Path    string `json:"path" doc:"The file's name, which is used in error messages."`
	Content string `json:"content" doc:"One or more YAML documents. GET /v1/schemas/resources.json describes them."`
}

// ApplyRequest is the body of POST /v1/apply.
type ApplyRequest struct {
	Files       []ResourceFile `json:"files" doc:"The resource files."`
	DefaultKind string         `json:"default_kind,omitempty" doc:"The kind of documents that specify none, such as schedule."`
	Set         string         `json:"set,omitempty" doc:"The name of the set that manages these resources. A set belongs to the request's namespace. If omitted, ownership does not change."`
	Prune       bool           `json:"prune,omitempty" doc:"Delete the set's resources that the files no longer define. Requires set."`
	TakeOver    bool           `json:"take_over,omitempty" doc:"Move resources from other sets into this set. Requires set."`
	DryRun      bool           `json:"dry_run,omitempty" doc:"Validate the files and return the changes without making them."`
}

// ApplyResult is the response to POST /v1/apply.
type ApplyResult struct {
	Changes   []ResourceChange `json:"changes" doc:"The changes, in the order in which they are made."`
	Unchanged int              `json:"unchanged" doc:"The number of resources that already match the files."`
}

// ResourceChange describes the change to one resource.
type ResourceChange struct {
	Action    string   `json:"action" enum:"create,update,delete,adopt" doc:"The type of change. adopt adds a resource to the set without changing its definition."`
	Kind      string   `json:"kind" doc:"The kind of resource, such as schedule."`
	Namespace string   `json:"namespace,omitempty" doc:"The resource's namespace. Omitted for the default namespace and for cluster-wide resources."`
	Name      string   `json:"name,omitempty" doc:"The resource's name. Omitted for the settings."`
	Diff      string   `json:"diff,omitempty" doc:"A unified diff of the definition as YAML. Only a dry run returns it."`
	Warnings  []string `json:"warnings,omitempty" doc:"Possible mistakes in a valid definition."`
}

// ResourceExport is the response to GET /v1/export.
type ResourceExport struct {
	Files []ResourceFile `json:"files" doc:"One file for each kind of resource in each namespace."`
}
