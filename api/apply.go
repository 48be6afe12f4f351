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
	// Path is the file's name, which is used in error messages.
	Path string `json:"path"`
	// Content is one or more YAML documents. GET /v1/schemas/resources.json describes them.
	Content string `json:"content"`
}

// ApplyRequest is the body of POST /v1/apply.
type ApplyRequest struct {
	// Files holds the resource files.
	Files []ResourceFile `json:"files"`
	// DefaultKind is the kind of documents that specify none, such as schedule.
	DefaultKind string `json:"default_kind,omitempty"`
	// Set is the name of the set that manages these resources. A set belongs to the request's namespace. If
	// omitted, ownership does not change.
	Set string `json:"set,omitempty"`
	// Delete the set's resources that the files no longer define. Requires set.
	Prune bool `json:"prune,omitempty"`
	// Move resources from other sets into this set. Requires set.
	TakeOver bool `json:"take_over,omitempty"`
	// Validate the files and return the changes without making them.
	DryRun bool `json:"dry_run,omitempty"`
}

// ApplyResult is the response to POST /v1/apply.
type ApplyResult struct {
	// Changes holds the changes, in the order in which they are made.
	Changes []ResourceChange `json:"changes"`
	// Unchanged is the number of resources that already match the files.
	Unchanged int `json:"unchanged"`
	// Warnings names what a viewer's dry run did not compare.
	Warnings []string `json:"warnings,omitempty"`
}

// ResourceChange describes the change to one resource.
type ResourceChange struct {
	// Action is the type of change. adopt adds a resource to the set without changing its definition.
	Action string `json:"action" enum:"create,update,delete,adopt"`
	// Kind is the kind of resource, such as schedule.
	Kind string `json:"kind"`
	// Namespace is the resource's namespace. Omitted for the default namespace and for cluster-wide resources.
	Namespace string `json:"namespace,omitempty"`
	// Name is the resource's name. Omitted for the settings.
	Name string `json:"name,omitempty"`
	// Diff is a unified diff of the definition as YAML. Only a dry run returns it.
	Diff string `json:"diff,omitempty"`
	// Possible mistakes in a valid definition.
	Warnings []string `json:"warnings,omitempty"`
}

// ResourceExport is the response to GET /v1/export.
type ResourceExport struct {
	// Files holds one file for each kind of resource in each namespace.
	Files []ResourceFile `json:"files"`
}
